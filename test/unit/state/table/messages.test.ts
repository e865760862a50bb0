import { readFileSync } from 'node:fs'
import test from 'ava'
import { decodeHits, encodeHits } from '../../../../lib/state/counting/hit-format.js'
import { decodeTableMessage, encodeTableMessage } from '../../../../lib/state/table/messages.js'
import { sampleMessages } from './samples.js'

for (const [name, message] of Object.entries(sampleMessages())) {
  test(`the table message ${name} has the bytes of its golden file`, t => {
    const golden = readFileSync(`test/golden/table/${name}.hex`, 'utf8').trim()
    t.is(encodeTableMessage(message).toString('hex'), golden)
    t.is(encodeTableMessage(decodeTableMessage(Buffer.from(golden, 'hex'))).toString('hex'), golden)
  })
}

for (const [name, use] of Object.entries({ ask: 'all', state: 'follows' })) {
  test(`the table message ${name} of release 0.10.0 has the use ${use}, which follows from its folder`, t => {
    const golden = readFileSync(`test/golden/table/${name}.hex`, 'utf8').trim()
    t.like(decodeTableMessage(Buffer.from(golden, 'hex')), { kind: name, round: 2, state: { isFull: false, use } })
  })
}

test('a request with a hit that the API would refuse is malformed', t => {
  const valid = encodeHits([{ key: 'ann', by: 1, operation: { kind: 'add', ms: 5, block: { limit: 1, ms: 1 } } }])
  t.like(decodeHits(valid), [{ key: 'ann', by: 1, operation: { kind: 'add', ms: 5, isAligned: false } }])
  const wrong = [[7, 'x'.repeat(2_000)], [0.5], [5, 8, -1, '2'], [-1, Number.NaN], ['1'], [null, -1]]
  for (const [at, values] of wrong.entries())
    for (const value of values)
      t.throws(() => decodeHits(valid.with(at, value)), { code: 'PROTOCOL' }, `${at}: ${value}`)
})
