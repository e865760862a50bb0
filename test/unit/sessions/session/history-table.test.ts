import test from 'ava'
import { digestOf, HistoryTable } from '../../../../lib/sessions/session/ids/history-table.js'

test('the last 30,000 former ids are known for ten seconds', t => {
  let nowMs = 5
  const former = new HistoryTable(() => nowMs)
  t.false(former.isReplaced('a'))
  former.noteReplaced(digestOf('a'))
  nowMs += 9_999
  t.true(former.isReplaced('a'))
  t.false(former.isReplaced('b'))
  nowMs++
  t.false(former.isReplaced('a'))
  t.true(former.isReplaced('a', 300_000), 'a slow request can ask for longer')
  for (let id = 0; id <= 30_000; id++) former.noteReplaced(digestOf(String(id)))
  t.deepEqual([former.isReplaced('0'), former.isReplaced('1'), former.isReplaced('30000')], [false, true, true])
})
