import test from 'ava'
import { hasNewUser, kindOf, mayChangeCookie, noteChange } from '../../../../lib/sessions/session/ids/cookie-rule.js'
import { digestOf, HistoryTable } from '../../../../lib/sessions/session/ids/history-table.js'

type Named = { readonly id: string; readonly principal: string | undefined }

/** Each reading of its clock is a millisecond later. */
function newHistory() {
  let nowMs = 0
  const table = new HistoryTable(() => ++nowMs)
  const isRefused = (id: string, response: object): boolean =>
    !mayChangeCookie(table, {
      id,
      loginsSinceMs: Infinity,
      deletionsSinceMs: Infinity,
      hadUser: false,
      isMeant: true,
      ...response,
    })
  return {
    now: table.now,
    add: (old: Named, next?: Named) =>
      noteChange(table, digestOf(old.id), {
        kind: kindOf(old.principal, next?.principal),
        atMs: table.now(),
        next: next ? digestOf(next.id) : '',
      }),
    wouldLogOut: (id: string, loginsSinceMs: number, isMeant: boolean) => isRefused(id, { loginsSinceMs, isMeant }),
    mayHaveLoggedIn: (id: string, deletionsSinceMs: number, hadUser: boolean) =>
      isRefused(id, { deletionsSinceMs, hadUser }),
    hasNewUser: hasNewUser.bind(undefined, table),
  }
}

const visitor = (id: string) => ({ id, principal: undefined })
const user = (id: string, principal = 'ann') => ({ id, principal })

test('mayChangeCookie knows whether a change of the cookie would log a client out', t => {
  for (const [old, next, ifMeant, ifNotMeant] of [
    [visitor('a'), user('b'), true, true],
    [user('a'), user('b'), false, true],
    [user('a'), user('b', 'bob'), true, true],
    [user('a'), visitor('b'), false, false],
    [user('a'), undefined, false, false],
    [visitor('other'), user('b'), false, false],
  ] as const) {
    const history = newHistory()
    const startMs = history.now()
    history.add(old, next)
    t.deepEqual(
      [history.wouldLogOut('a', startMs, true), history.wouldLogOut('a', startMs, false)],
      [ifMeant, ifNotMeant],
    )
    t.false(history.wouldLogOut('a', history.now(), false), 'the request began later')
  }
})

test('a login counts for the last 256 ids of its client', t => {
  const history = newHistory()
  for (let id = 1; id < 257; id++) history.add(visitor(`${id}`), visitor(`${id + 1}`))
  history.add(visitor('257'), user('258'))
  t.deepEqual([history.hasNewUser('1', 0, false), history.hasNewUser('2', 0, false)], [false, true])
})

test('many logins with an old id do not hide that its user goes on', t => {
  const history = newHistory()
  history.add(user('a'), user('b'))
  for (let id = 0; id < 100; id++) history.add(visitor('a'), user(`${id}`, 'eve'))
  t.deepEqual([history.hasNewUser('a', 0, true), history.hasNewUser('a', 0, false)], [false, true])
})

test('ids that come again do not make a question endless', t => {
  const history = newHistory()
  history.add(visitor('a'), visitor('b'))
  history.add(visitor('b'), visitor('a'))
  t.false(history.wouldLogOut('a', 0, false))
})

test('a deleted cookie can hide a login only if it named a user', t => {
  const history = newHistory()
  history.add(visitor('a'))
  history.add(user('b'))
  const hides = (id: string, hadUser: boolean): boolean => history.mayHaveLoggedIn(id, 0, hadUser)
  t.deepEqual([hides('a', false), hides('a', true), hides('b', false)], [false, true, true])
})

test('a session has gone to a new user, unless its former user goes on under some id', t => {
  // Each step is the old id, the new id and its user. Ann has the id `a`.
  for (const [steps, expected] of [
    ['a b ann, b c bob', true],
    ['a b ann, b c ann, c d bob', true],
    ['a b bob, b c bob', true],
    ['a b ann, b c bob, c d bob', true],
    ['a b ann, a c bob', false],
    ['a b ann, a c ann, b d bob', false],
    ['a b ann, b c ann, b d ann, c e bob', false],
    ['a b ann, b c ann, b d bob', false],
  ] as const) {
    const users = new Map<string, string | undefined>()
    const changes = steps.split(', ').map(step => {
      const [old = '', next = '', name] = step.split(' ')
      users.set(next, name)
      return [user(old, users.get(old)), user(next, name)] as const
    })
    // The notices of different members can arrive in any order.
    for (const order of ordersOf(changes)) {
      const history = newHistory()
      for (const change of order) history.add(...change)
      t.is(history.hasNewUser('a', 0, true), expected, steps)
    }
  }
})

function ordersOf<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]]
  return items.flatMap(first => ordersOf(items.filter(one => one !== first)).map(rest => [first, ...rest]))
}
