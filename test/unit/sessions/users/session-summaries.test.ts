import test from 'ava'
import type { Stamp } from '../../../../lib/replication/model/stamp.js'
import type { SessionSummary } from '../../../../lib/sessions/contract/session-index.js'
import { firstAfter } from '../../../../lib/sessions/users/local-index.js'
import { encodeLogin, type Login } from '../../../../lib/sessions/users/login-policy.js'
import { distinct, isSessionSummary, loginsOf } from '../../../../lib/sessions/users/session-summaries.js'

const stampAt = (wallMs: number): Stamp => ({ wallMs, counter: 0, origin: 'a', seq: wallMs })

/** `a3`: session a, logged in at 3. `a3/x`: the same, and it belongs to sign-on x. */
function held(text: string, idleMs = 0): SessionSummary {
  const [, key = '', at = '', signOn] = /^(\w)(\d)(?:\/(\w))?$/.exec(text) ?? []
  const stamp = stampAt(Number(at))
  return { key: `${key}#1`, id: key, signOn, stamp, note: undefined, createdAt: 1, idleMs }
}

const groups: readonly (readonly [sessions: string, known: string, logins: string])[] = [
  ['', '', ''],
  ['a1 b2', '', 'a1 b2'],
  ['a1/x b2/x c3', 'x5', 'a+b5 c3'],
  ['a1/x b2/y', 'x5 y6', 'a5 b6'],
  // The sign-on has not arrived, but its sessions are one login all the same.
  ['a1/x b2/x', '', 'a+b1'],
]

for (const [sessions, known, expected] of groups) {
  test(`the sessions ${sessions || 'none'} with the sign-ons ${known || 'none'} are the logins ${expected || 'none'}`, t => {
    const list = (text: string): string[] => text.split(' ').filter(one => one !== '')
    const signOns = new Map(
      list(known).map(one => [one[0], { stamp: stampAt(Number(one[1])), policy: undefined } satisfies Login]),
    )
    const logins = loginsOf(
      list(sessions).map(one => held(one)),
      key => signOns.get(key),
    )
    const found = logins.map(login => login.sessions.map(({ id }) => id).join('+') + login.stamp.wallMs)
    t.is(found.join(' '), expected)
  })
}

test('of several descriptions of one session, the latest login and then the latest use count', t => {
  const all = distinct([held('a1'), held('b2', 9), held('a3', 5), held('a3', 4), held('b2', 10), held('a1', 0)])
  t.deepEqual(
    all.map(({ id, stamp, idleMs }) => [id, stamp.wallMs, idleMs]),
    [
      ['a', 3, 4],
      ['b', 2, 9],
    ],
  )
})

test('a description from the network is checked', t => {
  const policy = { maxSessions: 1, whenFull: 'refuse' } as const
  const good: SessionSummary = { ...held('a1/x'), note: encodeLogin({ atMs: 1, policy }) }
  t.true(isSessionSummary(good))
  t.true(isSessionSummary({ ...good, signOn: undefined, note: undefined }))
  const names = ['key', 'id', 'stamp', 'createdAt', 'idleMs'] as const
  for (const name of names) t.false(isSessionSummary({ ...good, [name]: undefined }), name)
  for (const bad of [undefined, null, 7, 'a', {}, []]) t.false(isSessionSummary(bad))
  t.false(isSessionSummary({ ...good, signOn: 7 }))
  t.false(isSessionSummary({ ...good, note: 'text' }))
  t.false(isSessionSummary({ ...good, key: 'without a number' }))
  t.false(isSessionSummary({ ...good, stamp: { ...good.stamp, seq: 'x' } }))
})

const pages: readonly (readonly [after: string, most: number, page: string])[] = [
  ['', 3, 'abc'],
  ['c', 3, 'def'],
  ['e', 3, 'f'],
  ['f', 3, ''],
  ['', 1, 'a'],
  ['', 9, 'abcdef'],
]

for (const [after, most, page] of pages) {
  test(`the first ${most} texts behind "${after}" are "${page}"`, t => {
    for (const texts of ['abcdef', 'fedcba', 'cafebd']) t.is(firstAfter(texts, after, most).join(''), page)
  })
}
