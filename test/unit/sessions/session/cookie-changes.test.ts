import test from 'ava'
import type { Clock } from '../../../../lib/base/runtime/runtime.js'
import type { Channel } from '../../../../lib/channel/channel.js'
import { encodeText } from '../../../../lib/channel/wire/text.js'
import { CookieChanges } from '../../../../lib/sessions/session/cookie-changes.js'

type Receive = (payload: Uint8Array) => string

/** Two members. Each reading of their clock is a millisecond later. */
function twoMembers() {
  let nowMs = 0
  const clock = { monotonic: () => ++nowMs } as Clock
  const receivers: Receive[] = []
  const topic = (_name: string, { receive }: { receive: Receive }) => {
    const other = 2 - receivers.push(receive)
    const send = (payload: Uint8Array, _options: object, settled: (outcome: unknown) => void): void =>
      settled(receivers[other]?.(payload))
    return { members: [other], send }
  }
  const begin = () => new CookieChanges(clock, { topic } as unknown as Channel)
  return { here: begin(), there: begin(), receive: (text: string) => receivers[1]?.(encodeText(text)) }
}

const visitor = (id: string) => ({ id, principal: undefined })
const user = (id: string, principal = 'ann') => ({ id, principal })

test('another member knows whether a change of the cookie would log a client out', t => {
  for (const [old, next, ifMeant, ifNotMeant] of [
    [visitor('a'), user('b'), true, true],
    [user('a'), user('b'), false, true],
    [user('a'), user('b', 'bob'), true, true],
    [user('a'), visitor('b'), false, false],
    [user('a'), undefined, false, false],
    [visitor('other'), user('b'), false, false],
  ] as const) {
    const { here, there } = twoMembers()
    const startMs = there.now()
    here.add(old, next)
    t.deepEqual([there.wouldLogOut('a', startMs, true), there.wouldLogOut('a', startMs, false)], [ifMeant, ifNotMeant])
    t.false(there.wouldLogOut('a', there.now(), false), 'the request began later')
  }
})

test('a login counts for the last 256 ids of its client', t => {
  const { here, there } = twoMembers()
  for (let id = 1; id < 257; id++) here.add(visitor(`${id}`), visitor(`${id + 1}`))
  here.add(visitor('257'), user('258'))
  t.deepEqual([there.hasNewUser('1', 0, false), there.hasNewUser('2', 0, false)], [false, true])
})

test('many logins with an old id do not hide that its user goes on', t => {
  const { here, there } = twoMembers()
  here.add(user('a'), user('b'))
  for (let id = 0; id < 100; id++) here.add(visitor('a'), user(`${id}`, 'eve'))
  t.deepEqual([there.hasNewUser('a', 0, true), there.hasNewUser('a', 0, false)], [false, true])
})

test('ids that come again do not make a question endless', t => {
  const { here, there } = twoMembers()
  here.add(visitor('a'), visitor('b'))
  here.add(visitor('b'), visitor('a'))
  t.false(there.wouldLogOut('a', 0, false))
})

test('a deleted cookie can hide a login only if it named a user', t => {
  const { here, there } = twoMembers()
  here.add(visitor('a'))
  here.add(user('b'))
  const hides = (id: string, hadUser: boolean): boolean => there.mayHaveLoggedIn(id, 0, hadUser)
  t.deepEqual([hides('a', false), hides('a', true), hides('b', false)], [false, true, true])
})

test('a damaged notice is rejected', t => {
  const { receive } = twoMembers()
  const digest = 'x'.repeat(12)
  t.is(receive(`user ${digest} ${digest}`), 'applied')
  for (const text of ['', 'user', `guest ${digest} ${digest}`, `user ${digest}x `, `user ${digest} ${digest} more`])
    t.is(receive(text), 'rejected', text)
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
      const { here, there } = twoMembers()
      for (const change of order) here.add(...change)
      t.is(there.hasNewUser('a', 0, true), expected, steps)
    }
  }
})

function ordersOf<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]]
  return items.flatMap(first => ordersOf(items.filter(one => one !== first)).map(rest => [first, ...rest]))
}
