import test from 'ava'
import { mergedHistory } from '../../../lib/admin/history.js'
import { holdingOf, totalSessions } from '../../../lib/admin/holdings.js'
import { mergedEvents, mergedSessions } from '../../../lib/admin/merged-responses.js'
import type { FoundSession, MemberEvent } from '../../../lib/admin/requests.js'

const member = (name: string) => ({ id: name, name, host: '127.0.0.1', port: 4_000 })

test('a session that several members hold is listed once, as it was used last', t => {
  const found = (ref: string, idleMs: number): FoundSession => ({
    ref,
    id: 'abc…',
    principal: undefined,
    createdAt: 0,
    idleMs,
    maxInactiveInterval: 1_800,
    names: [],
  })
  const merged = mergedSessions([
    { member: member('a'), answer: { sessions: [found('x#1', 500), found('x#2', 100)], more: false } },
    { member: member('b'), answer: { sessions: [found('x#1', 20)], more: false } },
    { member: member('c'), problem: 'did not answer', isSilent: true },
  ])
  t.deepEqual(
    merged.map(({ ref, idleMs, members }) => [ref, idleMs, members]),
    [
      ['x#1', 20, ['a', 'b']],
      ['x#2', 100, ['a']],
    ],
  )
})

test('an event that several members noticed is told once, and again if it happens again', t => {
  const event = (atMs: number, text: string): MemberEvent => ({ atMs, level: 'info', text })
  const merged = mergedEvents([
    { member: member('a'), answer: [event(90_000, 'c joined'), event(1_000, 'c joined')] },
    { member: member('b'), answer: [event(1_400, 'c joined'), event(1_200, 'd left')] },
  ])
  t.deepEqual(
    merged.map(({ atMs, text, members }) => [atMs, text, members]),
    [
      [90_000, 'c joined', ['a']],
      [1_200, 'd left', ['b']],
      [1_000, 'c joined', ['a', 'b']],
    ],
  )
})

test('the figures of the last hour are added moment by moment', t => {
  const answer = { everyMs: 10_000, shares: [1, 1] }
  const merged = mergedHistory([
    { member: member('a'), answer: { ...answer, lastMs: 50_000, sessions: [4, 6], writes: [10, 20] } },
    { member: member('b'), answer: { ...answer, lastMs: 60_000, sessions: [6, 8], writes: [30, 40] } },
  ])
  t.deepEqual(merged, { atMs: [40_000, 50_000, 60_000], sessions: [4, 6, 8], writesPerSecond: [1, 5, 4] })
})

test('sessions are counted once, although each has several copies', t => {
  // Four partitions with two copies each, on three members. One keeps two sessions only for its requests.
  const held = [3, 3, 2].map((held, at) => ({
    isInGrid: false,
    sessions: held * 10 + (at === 0 ? 2 : 0),
    placement: { partitions: 4, held, incomplete: 0, cached: at === 0 ? 2 : 0 },
  }))
  t.is(totalSessions(held.map(holdingOf)), 40)
  t.is(totalSessions([40, 40].map(sessions => holdingOf({ sessions, placement: undefined, isInGrid: false }))), 40)
  t.is(totalSessions([]), 0)
})
