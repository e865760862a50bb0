import test from 'ava'
import {
  digestOf,
  EVERYBODY,
  HistoryTable,
  RECENT_MS,
  type Successors,
} from '../../../../lib/sessions/session/ids/history-table.js'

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

const successorsOf = (principal: string): Successors => ({ formerIds: [], principal, newIds: [], isRenamed: false })

test('lineages are found by the principal of their latest successors', t => {
  const table = new HistoryTable(() => 0)
  for (const [lineage, principal] of Object.entries({ one: 'ann', two: 'ann', three: '', four: 'bob' }))
    table.setSuccessors(lineage, successorsOf(principal))
  table.setSuccessors('two', successorsOf('bob'))
  table.setSuccessors('four', undefined)
  t.deepEqual([table.lineagesOf('ann'), table.lineagesOf('bob'), table.lineagesOf('eve')], [['one'], ['two'], []])
  t.deepEqual(table.lineagesOf(EVERYBODY).sort(), ['one', 'three', 'two'])
})

test('a lineage that expires or is displaced is no longer found by its principal', t => {
  let nowMs = 0
  const table = new HistoryTable(() => nowMs)
  for (const lineage of ['renewed', 'expired']) table.setSuccessors(lineage, successorsOf('ann'))
  nowMs = RECENT_MS - 1
  table.edit('renewed')
  nowMs++
  t.like(table.edit('expired'), { successors: undefined })
  t.deepEqual(table.lineagesOf('ann'), ['renewed'])
  for (let n = 0; n < 40_000; n++) table.setSuccessors(String(n), successorsOf(`user${n}`))
  t.deepEqual([table.lineagesOf('ann'), table.lineagesOf(EVERYBODY).length], [[], 30_000])
})
