import test from 'ava'
import {
  decodeClientNote,
  decodeStatus,
  encodeClientNote,
  encodeStatus,
  type Status,
} from '../../../../lib/http/balance/notes.js'

test('a status fits into a heartbeat', t => {
  const status: Status = {
    clients: 100_000,
    weight: 10_000,
    isReached: true,
    isOn: false,
    decidedAtMs: 2_000_000_000_000,
  }
  t.deepEqual(decodeStatus(encodeStatus(status)), status)
  t.true(encodeStatus(status).length <= 64)
})

test('a note names sessions', t => {
  const note = { sent: ['x', 'ü'], arrived: ['z'] }
  t.deepEqual(decodeClientNote(encodeClientNote(note)), note)
  t.deepEqual(decodeClientNote(encodeClientNote({ sent: ['x'.repeat(1_000)], arrived: [] })), { sent: [], arrived: [] })
})
