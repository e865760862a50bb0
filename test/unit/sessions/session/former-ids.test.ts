import test from 'ava'
import { digestOf, FormerIds } from '../../../../lib/sessions/session/former-ids.js'

test('the last 10,000 former ids are known for ten seconds', t => {
  let nowMs = 5
  const former = new FormerIds(() => nowMs)
  t.false(former.has('a'))
  former.add(digestOf('a'))
  nowMs += 9_999
  t.true(former.has('a'))
  t.false(former.has('b'))
  nowMs++
  t.false(former.has('a'))
  t.true(former.has('a', 300_000), 'a slow request can ask for longer')
  for (let id = 0; id <= 10_000; id++) former.add(digestOf(String(id)))
  t.deepEqual([former.has('0'), former.has('1'), former.has('10000')], [false, true, true])
})

test('a text of another length is not kept, and a digest does not contain its id', t => {
  const former = new FormerIds(() => 0)
  former.add('a'.repeat(500))
  t.false(former.has('a'.repeat(500)))
  t.regex(digestOf('secret'), /^[\w-]{12}$/)
})
