import test, { type ExecutionContext } from 'ava'
import type { Clock } from '../../../lib/base/runtime/runtime.js'
import type { RecordChange } from '../../../lib/replication/model/record-store.js'
import { digestOf } from '../../../lib/sessions/session/ids/history-table.js'
import { AnonymousSessions } from '../../../lib/storage/limit/anonymous-sessions.js'
import { EMBEDDED } from '../../conformance/set-ups.js'
import { SimFile } from '../../simulation/disk/sim-file.js'

const DELTA = EMBEDDED[0]!
const WITH_DISKS = EMBEDDED.find(({ name }) => name === 'delta with disks')!
const SESSIONS = 300

/** Counts work, and the most of it in one turn. */
function workOn(clock: Clock): { total: number; most: number; count(): void } {
  let inTurn = 0
  const work = {
    total: 0,
    most: 0,
    count(): void {
      if (inTurn === 0) clock.soon(() => (inTurn = 0))
      work.total++
      work.most = Math.max(work.most, ++inTurn)
    },
  }
  return work
}

function onRead(t: ExecutionContext, listener: (file: SimFile) => void): void {
  const { read } = SimFile.prototype
  t.teardown(() => void (SimFile.prototype.read = read))
  SimFile.prototype.read = function (key) {
    listener(this)
    return read.call(this, key)
  }
}

test.serial(
  'a member that returns is told the accesses of passivated sessions with few reads in each turn',
  async t => {
    const group = await WITH_DISKS.start(t)
    const [a, b, c] = group.web
    await group.settled(c.leave())
    const ids = Array.from({ length: SESSIONS }, () => a.sessions.create().id)
    // After this time, b has no accesses to tell in return.
    await group.elapse(60_000)
    group.isolate(b)
    await group.elapse(120_000)
    for (const id of ids) a.sessions.find(id)!.touch()
    await group.elapse(20_000)
    const reads = workOn(group.clockOf(a))
    let fileOfA: SimFile | undefined
    onRead(t, file => {
      if (file === (fileOfA ??= file)) reads.count()
    })
    a.sessions.find(ids[0]!)
    group.heal()
    await group.elapse(15_000)
    t.true(reads.total >= SESSIONS && reads.most <= 100, JSON.stringify(reads))
    t.true(ids.every(id => b.sessions.find(id)!.idleMs < 60_000))
  },
)

test.serial('a single member ends few sign-ons in each turn', async t => {
  const group = await DELTA.start(t)
  const [a, b, c] = group.web
  await group.settled(Promise.all([b.leave(), c.leave()]))
  for (let n = 0; n < SESSIONS; n++) a.users.login(a.sessions.create(), `user${n}`, { signOn: true })
  const ends = workOn(group.clockOf(a))
  a.sessions.on('destroyed', ends.count)
  await group.settled(a.users.signOff())
  t.is(ends.total, SESSIONS)
  t.true(ends.most <= 64, `${ends.most} in one turn`)
})

test.serial('a logout of all users ends few sessions with new ids in each turn', async t => {
  const group = await DELTA.start(t)
  const [a, b] = group.web
  const history = a.sessions.history!
  for (let n = 0; n < SESSIONS; n++)
    history.notices.tell('renamed', `0.${n}`, a.sessions.create().id, '', digestOf(`old${n}`))
  await group.elapse(1_000)
  const ends = workOn(group.clockOf(a))
  a.sessions.on('destroyed', ends.count)
  await group.settled(history.endSuccessors!(async () => {}))
  t.is(ends.total, SESSIONS)
  t.true(ends.most <= 100, `${ends.most} in one turn`)
  await group.elapse(1_000)
  t.is(b.sessions.size, 0)
})

test.serial('the search for an anonymous session opens few sessions at a time if each takes a millisecond', t => {
  let opened = 0
  const clock = { monotonic: () => opened } as Clock
  const anonymous = new AnonymousSessions({ clock, view: () => void opened++, isAnonymous: () => false })
  for (let n = 0; n < SESSIONS; n++) anonymous.changed({ kind: 'created', key: `a:${n}` } as RecordChange)
  t.is(anonymous.oldest(), undefined)
  t.deepEqual([opened, anonymous.isSearching], [25, true])
})

const LARGE = 'x'.repeat(100_000)

/** A single member with large passivated sessions of the user ann, and its disk reads from now on. */
async function withLargeSessions(t: ExecutionContext) {
  const group = await WITH_DISKS.start(t)
  const [member, b, c] = group.web
  await group.settled(Promise.all([b.leave(), c.leave()]))
  for (let n = 0; n < SESSIONS; n++)
    member.users.login(member.sessions.create({ maxInactiveInterval: 60, attributes: [['large', LARGE]] }), 'ann')
  await group.elapse(30_000)
  const reads = workOn(group.clockOf(member))
  onRead(t, reads.count)
  return { group, member, reads }
}

test.serial('large passivated sessions expire with few reads in each turn', async t => {
  const { group, member, reads } = await withLargeSessions(t)
  await group.elapse(60_000)
  t.is(member.sessions.size, 0)
  t.true(reads.total >= SESSIONS && reads.most <= 110, JSON.stringify(reads))
})

test.serial('all partitions share the limit on the reads of expiry, also for small sessions', async t => {
  const group = await EMBEDDED.find(({ name }) => name === 'backup with disks')!.start(t)
  const [member] = group.web
  await group.settled(Promise.all(group.all.filter(one => one !== member).map(one => one.leave())))
  await group.elapse(60_000)
  for (let n = 0; n < 4_000; n++) member.sessions.create({ maxInactiveInterval: 60 })
  await group.elapse(30_000)
  const reads = workOn(group.clockOf(member))
  onRead(t, reads.count)
  await group.elapse(60_000)
  t.is(member.sessions.size, 0)
  t.true(reads.total >= 4_000 && reads.most <= 1_500, JSON.stringify(reads))
})

test.serial('expired sessions that have waited for a dead member are removed with few reads in each turn', async t => {
  const group = await WITH_DISKS.start(t, { replication: { forgetMemberAfterMs: 180_000 } })
  const [a, b, c] = group.web
  for (const dead of [b, c]) group.kill(dead)
  await group.elapse(15_000)
  for (let n = 0; n < SESSIONS; n++) a.sessions.create({ maxInactiveInterval: 60, attributes: [['large', LARGE]] })
  await group.elapse(120_000)
  const reads = workOn(group.clockOf(a))
  onRead(t, reads.count)
  await group.elapse(120_000)
  t.true(reads.total >= SESSIONS && reads.most <= 100, JSON.stringify(reads))
})

test.serial('endAll does not read a passivated session again for each attribute', async t => {
  const { group, member, reads } = await withLargeSessions(t)
  await group.settled(member.users.endAll('ann'))
  t.is(member.sessions.size, 0)
  t.true(reads.total >= SESSIONS && reads.total <= 4 * SESSIONS, JSON.stringify(reads))
})
