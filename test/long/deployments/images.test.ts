import { hash } from 'node:crypto'
import test, { type ExecutionContext } from 'ava'
import sinon from 'sinon'
import { PER_TURN } from '../../../lib/base/runtime/in-turns.js'
import type { SessionsOptions } from '../../../lib/cluster/sessions-options.js'
import type { Cluster, ClusterOptions } from '../../../lib/index.js'
import { CopyImage } from '../../../lib/replication/image/copy-image.js'
import type { SessionStorage } from '../../../lib/replication/record-persistence.js'
import { ChangeListeners, ignoringArrivals } from '../../../lib/sessions/contract/change-listeners.js'
import { RECENT_MS } from '../../../lib/sessions/session/ids/history-table.js'
import { LocalEnforcement } from '../../../lib/sessions/users/enforcement.js'
import { Disk, type DiskOptions } from '../../../lib/storage/disk/disk.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { canonicalRecords } from '../../helpers/canonical-records.js'
import { collectionSizes } from '../../helpers/collection-sizes.js'
import { seeds } from '../../helpers/seed.js'
import { leave, settled } from '../../simulation/counters.js'
import { SimFile } from '../../simulation/disk/sim-file.js'
import { SimFolder } from '../../simulation/disk/sim-folder.js'
import { ImageSite } from '../../simulation/image-site.js'

const IMAGE = "loaded an image of the donor's tables"
const GENERATIONS = 12
/** Idle times differ by the delays of the network. */
const DELAY_MS = 100
/** An expiry waits for the granularity of accesses, a tenth of the idle limit at most, and then for its slack and its turn. */
const EXPIRY_LATE_MS = 16_000

/** Small pieces make a transfer long enough for many requests. A member with `isAnonymous` copies record by record. */
function optionsOf(name: string): ClusterOptions {
  const sessions = name.startsWith('records') ? { isAnonymous: () => false } : {}
  return { sessions, replication: { chunkBytes: 400 } }
}

/** All that an application can ask a member, and the memory that counts towards its limit. */
function stateOf({ sessions, users, replication: { replica } }: Cluster, site: ImageSite): object {
  while (replica.copy.records.packOne());
  return {
    records: canonicalRecords(replica),
    digest: replica.digest(),
    buckets: hash('sha256', JSON.stringify(replica.copy.buckets.hashes)),
    bytes: replica.memory.bytes,
    size: sessions.size,
    sessions: [...site.ids].map(id => [id, sessions.find(id)?.key, sessions.find(id)?.principal]),
    users: [...users.principals()].sort().map(name => [
      name,
      users
        .sessions(name)
        .map(({ id }) => id)
        .sort(),
    ]),
    signOns: [...site.signOnIds].map(id => users.signedOn(id)),
  }
}

/** Collects the events of a member from now on. Without their cause, because any member can issue an expiry. */
function eventsOf({ sessions, users }: Cluster): string[] {
  const events: string[] = []
  const note = (name: string) => (event: object) => events.push(JSON.stringify({ ...event, name, cause: undefined }))
  for (const name of ['created', 'changed', 'idChanged', 'destroyed'] as const) sessions.on(name, note(name))
  users.on('ended', note('ended'))
  return events
}

/** Runs until the members have merged the same deltas and forgotten the removed records, and nothing is just at its idle limit. */
async function calm({ sim, signOnIds }: ImageSite, members: readonly Cluster[]): Promise<void> {
  const progressOf = ({ sessions, replication: { replica } }: Cluster): string =>
    JSON.stringify([replica.digest(), [...sessions.ids()].filter(id => sessions.find(id)).sort()])
  const remembered = ({ replication }: Cluster): number =>
    replication.stats().expiredKept + replication.stats().tombstones
  const signOnsOf = ({ users }: Cluster): string => JSON.stringify([...signOnIds].map(id => users.signedOn(id)))
  const agreeOn = (state: (member: Cluster) => string): boolean => new Set(members.map(state)).size === 1
  let agreedAtMs: number | undefined
  await sim.run(2_000)
  for (const untilMs = sim.sim.now + 30_000; sim.sim.now < untilMs; await sim.run(50)) {
    if (members.some(remembered) || !agreeOn(progressOf)) continue
    agreedAtMs ??= sim.sim.now
    // A sign-on that differs for longer than the idle times do is a fault, which the caller reports.
    if (agreeOn(signOnsOf) || sim.sim.now > agreedAtMs + DELAY_MS) return
  }
  throw new Error('The members do not agree')
}

/** No session expires before its idle limit is over, and none stays long after it. */
function checkExpiry(t: ExecutionContext, site: ImageSite, { sessions }: Cluster): () => void {
  const limits = [...sessions.ids()].map(id => sessions.find(id)!)
  const dueMs = new Map(
    limits
      .filter(({ maxInactiveInterval }) => maxInactiveInterval > 0)
      .map(({ id, key, maxInactiveInterval }) => [id, site.usedAtMs.get(key!)! + 1_000 * maxInactiveInterval]),
  )
  const early: string[] = []
  sessions.on('destroyed', ({ id, reason }) => {
    if (reason === 'expired' && site.sim.sim.now < (dueMs.get(id) ?? 0)) early.push(id)
  })
  return () => {
    const late = [...dueMs].filter(([id, ms]) => site.sim.sim.now > ms + EXPIRY_LATE_MS && sessions.keyOf(id))
    t.deepEqual({ early, late }, { early: [], late: [] })
  }
}

for (const seed of seeds(8)) {
  test(`a member that has loaded an image equals one that has copied records, in each generation: seed ${seed}`, async t => {
    const site = new ImageSite(seed, optionsOf)
    const { sim } = site
    let [donor] = (await sim.started('image0')) as [Cluster]
    await site.busy(donor, () => sim.run(3_000))
    for (let generation = 1; generation <= GENERATIONS; generation++) {
      const names = [`image${generation}`, `records${generation}`] as const
      const [image, records] = (await site.busy(donor, () => sim.started(...names))) as [Cluster, Cluster]
      t.is(site.transfers.get(names[0])![0], IMAGE)
      t.regex(site.transfers.get(names[1])![0]!, /^copied record by record, because sessions.isAnonymous/)
      await calm(site, [donor, image, records])
      t.deepEqual(stateOf(image, site), stateOf(records, site))
      const [one, other] = [image.replication.replica, records.replication.replica]
      const idleMs = (key: string): number => sim.sim.now - (site.usedAtMs.get(key) ?? Number.NaN)
      t.deepEqual(
        [...one.keys()].filter(key => one.idleMs(key)! < Math.min(idleMs(key), other.idleMs(key)!) - DELAY_MS),
        [],
      )
      const isLost = (id: string): boolean =>
        records.sessions.isFormerId(id, RECENT_MS) && !image.sessions.isFormerId(id, RECENT_MS)
      t.deepEqual([...site.ids].filter(isLost), [])

      const events = [eventsOf(image), eventsOf(records)] as const
      await site.busy(donor, () => sim.run(500))
      await calm(site, [donor, image, records])
      t.true(events[0].length > 50)
      t.deepEqual(events[0].sort(), events[1].sort())
      t.deepEqual(stateOf(image, site), stateOf(records, site))
      t.is(one.stats().divergences + one.stats().hashesWrong, 0)
      await settled(sim, Promise.all([donor.leave(), records.leave()]))
      for (const { name } of [donor, records]) sim.crash(name)
      donor = image
    }
    const check = checkExpiry(t, site, donor)
    for (let round = 0; round < 24; round++) await sim.run(5_000).then(check)
    await leave(sim)
  })
}

test('an image fills every table that records fill', async t => {
  const site = new ImageSite(1, optionsOf)
  const [donor] = (await site.sim.started('donor')) as [Cluster]
  await site.busy(donor, () => site.sim.run(3_000))
  const [image, records] = (await site.sim.started('image', 'records')) as [Cluster, Cluster]
  await calm(site, [donor, image, records])
  const [loaded, copied] = [image, records].map(member => {
    while (member.replication.replica.copy.records.packOne());
    return collectionSizes(member, /^(Sim|Channel|AnonymousSessions)/)
  }) as [Map<string, number>, Map<string, number>]
  t.true([...copied.values()].filter(size => size > 10).length > 20, 'the search finds private tables')
  // The timer wheel has slots by idle times. And a donor also tells of the replaced ids that no record names.
  const isRight = ([path, size]: [string, number]): boolean =>
    /#wheel|\btable\.#entries/.test(path) ? loaded.get(path)! >= 0.8 * size : (loaded.get(path) ?? 0) === size
  t.deepEqual(
    [...copied].filter(entry => !isRight(entry)),
    [],
  )
  await leave(site.sim)
})

test('a member ends a sign-on without sessions that came with an image, although its donor has died', async t => {
  const site = new ImageSite(1, optionsOf)
  const [donor] = (await site.sim.started('donor')) as [Cluster]
  const session = donor.sessions.create({ maxInactiveInterval: 1 })
  void donor.users.login(session, 'ann', { signOn: true })
  const signOnId = donor.users.signOnOf(session)!
  await site.sim.run(10_000)
  const [member] = (await site.sim.started('member')) as [Cluster]
  site.sim.crash('donor')
  t.deepEqual([site.transfers.get('member'), member.replication.replica.size], [[IMAGE], 1])
  await site.sim.run(45_000)
  t.deepEqual([member.users.signedOn(signOnId), member.replication.replica.size], [undefined, 0])
  await leave(site.sim)
})

test.serial('the checks of many users are planned in several turns after an image, and none is left out', async t => {
  const site = new ImageSite(1, () => ({ users: { maxSessions: 3 } }))
  const { sim } = site
  const [donor] = (await sim.started('donor')) as [Cluster]
  const users = 2.5 * PER_TURN.keys
  for (let count = 0; count < users; count++)
    void donor.users.login(donor.sessions.create(), `user${count}`, { signOn: true })
  await sim.run(2_000)
  const checks = (['linked', 'principal', 'signOn'] as const).map(name => sinon.spy(LocalEnforcement.prototype, name))
  t.teardown(() => sinon.restore())
  const planned = (): number => checks.reduce((sum, { callCount }) => sum + callCount, 0)
  let withImage = 0
  const { load } = CopyImage.prototype
  sinon.stub(CopyImage.prototype, 'load').callsFake(function (this: CopyImage, ...parts) {
    const isLoaded = load.apply(this, parts)
    withImage = planned()
    return isLoaded
  })
  const [member] = (await sim.started('member')) as [Cluster]
  await sim.run(100)
  t.deepEqual([site.transfers.get('member'), withImage, planned()], [[IMAGE], 0, 3 * users])
  // The logger of a crashed member would take the warnings that later serial tests expect.
  await settled(sim, Promise.all([donor.leave(), member.leave()]))
})

test('an image does not overflow a small send queue', async t => {
  const site = new ImageSite(1, () => ({ sender: { queueBytes: 262_144 } }))
  const [donor] = (await site.sim.started('donor')) as [Cluster]
  for (let count = 0; count < 1_000; count++) donor.sessions.create({ attributes: [['text', 'x'.repeat(4_000)]] })
  await site.sim.started('member')
  t.deepEqual([site.transfers.get('member'), donor.replication.stats().refills], [[IMAGE], 0])
  await leave(site.sim)
})

test('a new host with persist loads an image while users log in elsewhere', async t => {
  const site = new ImageSite(1, (name, launch) => ({
    ...optionsOf(name),
    sessions: { storage: new SimFolder(name).storageOf(launch) },
  }))
  const { sim } = site
  const [donor] = (await sim.started('donor')) as [Cluster]
  await site.busy(donor, () => sim.run(3_000))
  sim.network.link(sim.host('donor').address, sim.host('host').address).clogMs = 300
  const [host] = (await site.busy(donor, () => sim.started('host'))) as [Cluster]
  await calm(site, [donor, host])
  t.deepEqual([site.transfers.get('host'), stateOf(host, site)], [[IMAGE], stateOf(donor, site)])
  await leave(sim)
})

/** A disk that keeps all sessions in memory too, unless `more` says otherwise. */
function diskOf(content: Map<string, Buffer>, more: Partial<DiskOptions> = {}): SessionStorage {
  const limits = { passivateAfterMs: 0, memoryMaxBytes: 0, passivationRatio: 0.2, removeAfterMs: 0, maxBytes: 0 }
  const options = { syncMs: 100, awaitMembersMs: 0, startupClearAfterMs: 86_400_000, ...limits, ...more }
  return {
    open(clock) {
      const open = async (): Promise<SimFile> => new SimFile(content, clock, new SimRandom(1), false)
      return new Disk({ clock, options, open, setAside: async () => 'away', warn: () => {} })
    },
  }
}

const passivating = (): SessionsOptions => ({ storage: diskOf(new Map(), { passivateAfterMs: 1_000 }) })
const WAYS: readonly (readonly [string, Record<string, SessionsOptions>, RegExp])[] = [
  ['a donor with isAnonymous', { donor: { isAnonymous: () => false } }, /^loaded an image/],
  ['a member that throws on a shortfall', { member: { onShortfall: 'throw' } }, /because sessions.onShortfall/],
  ['a donor that passivates', { donor: passivating() }, /because a disk passivates/],
  ['a member that passivates', { member: passivating() }, /because a disk passivates/],
  ['partitions', { donor: { manager: 'backup' }, member: { manager: 'backup' } }, /because the sessions are not fully/],
  ['a member with little memory', { member: { maxMemoryBytes: 5_000 } }, /because an image would exceed/],
]

for (const [title, options, way] of WAYS) {
  test(`the log says how a member has copied the sessions: ${title}`, async t => {
    const site = new ImageSite(1, name => ({ sessions: options[name] ?? {} }))
    const [donor] = (await site.sim.started('donor')) as [Cluster]
    const ids = Array.from({ length: 50 }, () => donor.sessions.create().id)
    await site.sim.run(3_000)
    const [member] = (await site.sim.started('member')) as [Cluster]
    t.regex(site.transfers.get('member')!.at(-1)!, way)
    t.deepEqual([...member.sessions.ids()].sort(), ids.sort())
    await leave(site.sim)
  })
}

test('a listener of the store switches images off, unless it says that it works with them', t => {
  const needsEach = (listener: Parameters<ChangeListeners['add']>[0]): boolean => {
    const listeners = new ChangeListeners()
    listeners.add(listener)
    return listeners.needEach
  }
  t.deepEqual([needsEach(() => {}), needsEach(ignoringArrivals(() => {}))], [true, false])
})

test('a member writes a loaded image to its disk in the order of the keys, and starts from it', async t => {
  const content = new Map<string, Buffer>()
  const site = new ImageSite(1, name => (name === 'host' ? { sessions: { storage: diskOf(content) } } : {}))
  const { sim } = site
  const [donor] = (await sim.started('donor')) as [Cluster]
  for (let count = 0; count < 300; count++) donor.sessions.create()
  // So the disk is written once while the copy is still empty.
  sim.network.link(sim.host('donor').address, sim.host('host').address).clogMs = 300
  await sim.started('host')
  await sim.run(3_000)
  const written = [...content.keys()].filter(key => key.includes('#'))
  t.deepEqual([site.transfers.get('host'), written.length], [[IMAGE], 300])
  t.deepEqual(written, [...written].sort())
  const records = canonicalRecords(donor.replication.replica)
  await leave(sim)
  const [host] = (await sim.started('host')) as [Cluster]
  t.deepEqual(canonicalRecords(host.replication.replica), records)
  await leave(sim)
})
