import test from 'ava'
import { SessionEndedError } from '../../../lib/base/errors.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { isOpeningOf } from '../../../lib/storage/placement/opening-id.js'
import { allReady, holdersOf, type PlacedGroup, placedGroup, settled } from '../../simulation/placement/placed-group.js'
import type { PlacedMember, PlacedOptions } from '../../simulation/placement/placed-member.js'

/** A session on two of three members, and a fourth one that never holds any and works with it. */
interface Visit {
  readonly group: PlacedGroup
  readonly holders: readonly PlacedMember[]
  readonly guest: PlacedMember
  readonly session: Session
}

async function visit(maxInactiveInterval: number, options?: Partial<PlacedOptions>): Promise<Visit> {
  const group = await placedGroup(1, ['a', 'b', 'c', 'd'], { weight: name => (name === 'd' ? 0 : 1), ...options })
  const { id } = group.node('a').sessions.create({ maxInactiveInterval })
  await group.run(500)
  const holders = holdersOf(group, id)
  const guest = group.node('d')
  await settled(group, guest.store.load(id, []))
  return { group, holders, guest, session: guest.sessions.find(id)! }
}

/** Uses a session once a second, without a request that would load it. */
async function use(group: PlacedGroup, session: Session, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    session.touch()
    await group.run(1_000)
  }
}

function whyOf(signal: AbortSignal): string | undefined {
  return signal.reason instanceof SessionEndedError ? signal.reason.why : undefined
}

test('a session that is used only where it does not lie does not expire, until it is used no more', async t => {
  const { group, guest, session } = await visit(10)
  guest.store.watch(session.key!)
  const { signal } = session
  await use(group, session, 60)
  t.is(holdersOf(group, session.id).length, 2)
  t.true(session.isValid)
  await group.run(30_000)
  t.is(holdersOf(group, session.id).length, 0)
  t.is(whyOf(signal), 'expired')
})

test('a report of a use that arrives late does not make the use later', async t => {
  const { group, guest, session } = await visit(10)
  await group.run(900)
  session.touch()
  // The next report is on its way when the link breaks. The system sends it again 12.6 seconds later.
  group.partition(['d'], ['a', 'b', 'c'])
  await group.run(7_000)
  group.heal()
  await group.run(10_000)
  t.is(holdersOf(group, session.id).length, 0)
  t.false(guest.sessions.find(session.id)?.isValid ?? false)
})

test('a member learns within 1.5 seconds that a session it works with has ended elsewhere, and why', async t => {
  const { group, holders, guest, session } = await visit(1_800)
  const ended: unknown[] = []
  guest.sessions.on('destroyed', ({ id, reason }) => ended.push([id, reason]))
  guest.store.watch(session.key!)
  const { signal } = session
  await group.run(5_300)
  const [, backup] = holders
  void backup!.sessions.find(session.id)!.invalidate({ why: 'logout' })
  await group.run(1_500)
  t.is(whyOf(signal), 'logout')
  t.deepEqual(ended, [[session.id, 'invalidated']])
  t.false(guest.store.has(session.key!))
})

test('a session does not end because its holders are out of reach', async t => {
  const { group, holders, guest, session } = await visit(1_800)
  guest.store.watch(session.key!)
  const { signal } = session
  group.partition(['d'], ['a', 'b', 'c'])
  await group.run(20_000)
  t.false(signal.aborted)
  void holders[0]!.sessions.find(session.id)!.invalidate({ why: 'forced' })
  await group.run(5_000)
  t.false(signal.aborted)
  group.heal()
  await allReady(group)
  await group.run(2_000)
  t.is(whyOf(signal), 'forced')
})

test('a session that is written at the end of a long request does not look unused', async t => {
  const { group, guest, session } = await visit(10)
  await group.run(8_000)
  await settled(group, guest.sessions.commit(session.set('a', 1), { ack: 'applied', copies: 1 }))
  t.true(session.idleMs < 1_000)
  await group.run(5_000)
  await settled(group, guest.store.load(session.id, []))
  t.truthy(guest.sessions.find(session.id))
})

test('holders forget the writes of a member that held no partition after its process has ended', async t => {
  const { group, session, guest } = await visit(1_800, { replication: { retireOriginAfterMs: 5_000 } })
  const process = guest.channel.local.id
  await settled(group, guest.sessions.commit(session.set('a', 1), { ack: 'applied', copies: 1 }))
  await settled(group, session.invalidate())
  const knows = (): boolean =>
    ['a', 'b', 'c'].some(name =>
      [...group.node(name).store.partitions.copies.values()].some(({ replica }) =>
        replica.digest().some(({ origin }) => isOpeningOf(process, origin)),
      ),
    )
  t.true(knows())
  group.crash('d')
  await group.runUntil(() => !knows(), { within: 30_000, what: 'its writes are forgotten' })
})

test('a watched session stays, whatever else is loaded, and when its partition moves away', async t => {
  const { group, holders, guest, session } = await visit(1_800, { nearCacheMax: 2 })
  guest.store.watch(session.key!)
  for (const { sessions } of holders) {
    const others = [1, 2, 3, 4].map(() => sessions.create().id)
    await group.run(100)
    for (const id of others) await settled(group, guest.store.load(id, []))
  }
  t.true(guest.store.has(session.key!))

  const [leaving] = holders
  const own = leaving!.sessions.find(session.id)!
  leaving!.store.watch(own.key!)
  const { signal } = own
  await group.runUntil(() => leaving!.store.partitions.leave(), { within: 30_000 })
  t.is(holdersOf(group, session.id).length, 2)
  t.true(leaving!.store.has(own.key!))
  void guest.sessions.find(session.id)!.invalidate({ why: 'logout' })
  await group.run(1_500)
  t.is(whyOf(signal), 'logout')
})
