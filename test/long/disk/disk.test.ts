import test from 'ava'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { OWN_CODEC } from '../../../lib/sessions/session/session-codec.js'
import { Disk, type DiskOptions } from '../../../lib/storage/disk/disk.js'
import { type PersistedFile, PersistedFileError } from '../../../lib/storage/disk/persisted-file.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { SimFile } from '../../simulation/disk/sim-file.js'

const OPTIONS: DiskOptions = {
  syncMs: 100,
  awaitMembersMs: 3_000,
  startupClearAfterMs: 86_400_000,
  passivateAfterMs: 0,
  memoryMaxBytes: 0,
  passivationRatio: 0.2,
  removeAfterMs: 0,
  maxBytes: 0,
}

/** A simulated member, `a`, with a disk that can fail. `a2` is a second process of it. Other members have no disk. */
class DiskMember {
  readonly cluster: SimCluster<Cluster>
  /** What was told to the operator. */
  readonly told: string[] = []
  /** What is on the disk. A damaged file is put aside, and replaced by a new one. */
  content = new Map<string, Buffer>()
  /** The error of each call, as long as it is set. */
  error: PersistedFileError | undefined
  /** Only these methods fail. */
  failing = /./
  /** The process that has the file open. */
  holder: string | undefined
  sessions: SessionsOptions = {}
  files = 0

  constructor(options: Partial<DiskOptions> = {}, waitingMax = 1_000) {
    this.cluster = new SimCluster<Cluster>({
      seed: 1,
      launch: ({ name, runtime: { clock, ...runtime } }) => {
        const open = async (): Promise<PersistedFile> => {
          if (this.error !== undefined && this.failing.test('open')) throw this.error
          if ((this.holder ?? name) !== name) throw new PersistedFileError('in use', 'locked')
          this.holder = name
          this.files++
          const file = new SimFile(this.content, clock, new SimRandom('file'))
          return new Proxy(file, {
            get: (target, property) => {
              const method = Reflect.get(target, property) as ((...args: unknown[]) => unknown) | undefined
              if (method === undefined) return undefined
              return (...args: unknown[]) => {
                if (property === 'close') this.holder = undefined
                else if (property === 'resume') return Promise.resolve(this.error === undefined)
                else if (this.error !== undefined && this.failing.test(`${String(property)} ${args[0]}`))
                  throw this.error
                return method.apply(target, args)
              }
            },
          })
        }
        const setAside = async (): Promise<string> => {
          this.content = new Map()
          this.error = undefined
          return 'sessions.damaged'
        }
        const tell = (text: string): void => void this.told.push(text)
        const disk = { clock, options: { ...OPTIONS, ...options }, waitingMax, open, setAside, warn: tell }
        const sessions = name.startsWith('a') ? { storage: { open: () => new Disk(disk) } } : {}
        return createCluster({
          name: name.slice(0, 1),
          runtime: { clock, ...runtime },
          sessions: { ...this.sessions, ...sessions },
        })
      },
    })
  }

  async start(): Promise<Cluster> {
    const [node] = await this.cluster.started('a')
    return node!
  }

  /** Lets time pass until a promise has settled. */
  async done<T>(work: Promise<T> | T): Promise<T> {
    let isDone = false
    const result = Promise.resolve(work).finally(() => {
      isDone = true
    })
    await this.cluster.runUntil(() => isDone, { within: 60_000, what: 'the work is done' })
    return await result
  }

  async restart(): Promise<Cluster> {
    this.cluster.crash('a')
    return await this.start()
  }
}

/** Makes a session, and lets it reach the disk. */
async function storedSession(member: DiskMember, node: Cluster): Promise<string> {
  const { id } = node.sessions.create({ attributes: [['n', 1]] })
  await member.cluster.run(500)
  return id
}

test('a session is there again after the member was killed', async t => {
  const member = new DiskMember()
  const id = await storedSession(member, await member.start())
  t.is((await member.restart()).sessions.find(id)?.get('n'), 1)
  t.deepEqual(member.told, [])
})

test('a disk that cannot be written is a problem, and the last server is not drained until it works', async t => {
  const member = new DiskMember()
  const node = await member.start()
  const admin = AdminService.of(node)
  member.error = new PersistedFileError('unusable', 'No space left')
  await storedSession(member, node)
  t.true((await member.done(admin.report())).problems.includes('a has a problem with its disk: No space left'))
  t.regex((await metricsText(admin)).text, /disk_up\{member="a"\} 0/)
  t.regex(String(await member.done(admin.drain('a', { ifSafe: true }).catch(String))), /would lose one session/)
  member.error = undefined
  await member.cluster.run(6_000)
  t.deepEqual(node.stats().disk, { problem: undefined })
  await member.done(admin.drain('a', { ifSafe: true }))
  t.is(node.state, 'draining')
})

test('a start that waits for the disk of another member names it', async t => {
  const member = new DiskMember({ awaitMembersMs: 8_000 })
  const [node] = await member.cluster.started('a', 'z')
  await storedSession(member, node!)
  const warnings: string[] = []
  process.on('warning', ({ message }) => warnings.push(message))
  member.cluster.crash('z')
  await member.restart()
  await new Promise(resolve => setImmediate(resolve))
  t.regex(warnings.join(), /waits for z, whose disk may have newer sessions/)
})

test('a session ends while its member is down if it was idle for too long', async t => {
  const member = new DiskMember()
  const id = await storedSession(member, await member.start())
  member.cluster.crash('a')
  await member.cluster.run(2 * 1_800_000)
  const node = await member.start()
  await member.cluster.run(30_000)
  t.is(node.sessions.find(id), undefined)
})

test('a damaged file is put aside, and the member starts a new one', async t => {
  const member = new DiskMember()
  const id = await storedSession(member, await member.start())
  for (const [key, value] of member.content) if (key.startsWith('all/')) member.content.set(key, value.subarray(0, 9))
  const node = await member.restart()
  t.is(node.sessions.find(id), undefined)
  t.regex(member.told.join(), /^It is damaged .* It is now sessions\.damaged\. This member starts a new one$/)
  const next = await storedSession(member, node)
  t.is((await member.restart()).sessions.find(next)?.get('n'), 1)
})

test('while the disk is full the member works from memory, and later everything is on disk', async t => {
  const member = new DiskMember()
  const node = await member.start()
  member.error = new PersistedFileError('unusable', 'No space left on device')
  const ids = [await storedSession(member, node), await storedSession(member, node)]
  await member.cluster.run(20_000)
  t.is(node.sessions.size, 2)
  t.deepEqual(member.told, [
    'No space left on device. Until that changes, this member keeps its sessions in memory alone',
  ])
  member.error = undefined
  await member.cluster.run(20_000)
  const again = await member.restart()
  t.true(ids.every(id => again.sessions.find(id)?.get('n') === 1))
})

test('if more changes wait for a full disk than it notes, the file still gets all, without the sessions that ended', async t => {
  const member = new DiskMember({}, 5)
  const node = await member.start()
  const ended = [await storedSession(member, node), await storedSession(member, node)]
  const sizeBefore = member.content.size
  member.error = new PersistedFileError('unusable', 'No space left on device')
  for (const id of ended) node.sessions.invalidate(node.sessions.find(id)!)
  const ids = Array.from({ length: 4 }, () => node.sessions.create({ attributes: [['n', 1]] }).id)
  // These were six changes, and the member notes five. So it has forgotten them.
  await member.cluster.run(10_000)
  member.error = undefined
  await member.cluster.run(6_000)
  t.is(member.content.size, sizeBefore - ended.length + ids.length)
  const again = await member.restart()
  t.true(ids.every(id => again.sessions.find(id)?.get('n') === 1))
  t.deepEqual(
    ended.map(id => again.sessions.find(id)),
    [undefined, undefined],
  )
})

test('a burst of more changes than it notes reaches the disk without a further change', async t => {
  const member = new DiskMember({}, 5)
  const node = await member.start()
  await storedSession(member, node)
  const ids = Array.from({ length: 6 }, () => node.sessions.create({ attributes: [['n', 1]] }).id)
  await member.cluster.run(10_000)
  const again = await member.restart()
  t.true(ids.every(id => again.sessions.find(id)?.get('n') === 1))
})

test('a member whose file another process has starts without it, and writes everything once it is free', async t => {
  const member = new DiskMember()
  member.error = new PersistedFileError('in use', 'locked')
  const node = await member.start()
  await member.cluster.run(5_000)
  t.deepEqual(member.told, [
    'Another process uses it. Until that changes, this member keeps its sessions in memory alone',
  ])
  const id = await storedSession(member, node)
  // What the other process has left there without a header does not count.
  member.content.set('all/old', Buffer.from('of another process'))
  member.error = undefined
  await member.cluster.run(20_000)
  t.false(member.content.has('all/old'))
  t.is((await member.restart()).sessions.find(id)?.get('n'), 1)
})

test('a file of a newer release is left alone', async t => {
  const member = new DiskMember()
  member.content.set('file', Buffer.from('2 7'))
  const node = await member.start()
  await storedSession(member, node)
  await member.cluster.run(20_000)
  t.deepEqual([...member.content.keys()], ['file'])
  t.regex(member.told.join(), /^It has format 2, and this release knows up to 1\. /)
})

test('a file that is too old is not used if a peer may have run since', async t => {
  const member = new DiskMember({ startupClearAfterMs: 60_000 })
  const { id } = (await member.start()).sessions.create({ maxInactiveInterval: 0, attributes: [['n', 1]] })
  await member.cluster.run(500)
  member.cluster.crash('a')
  await member.cluster.run(62 * 3_600_000)
  t.is((await member.start()).sessions.find(id)?.get('n'), 1)
  const [b] = await member.cluster.started('b')
  await member.done(b!.leave())
  // Without changes the file stays young as long as the member runs. It outlasts the member's memory of its peer.
  await member.cluster.run(3_700_000)
  t.is((await member.restart()).sessions.find(id)?.get('n'), 1)
  await member.cluster.run(500)
  member.cluster.crash('a')
  await member.cluster.run(60_001)
  t.is((await member.start()).sessions.find(id)?.get('n'), 1)
  await member.cluster.started('c')
  await member.cluster.run(500)
  for (const name of ['a', 'c']) member.cluster.crash(name)
  await member.cluster.run(60_001)
  t.is((await member.start()).sessions.find(id), undefined)
  t.regex(
    member.told.join(),
    /^Its sessions are set aside, because they are older than startupClearAfterMs, and c may have/,
  )
})

test('a write waits for the disk only if it is asked to, and says if there is none', async t => {
  const member = new DiskMember()
  const node = await member.start()
  const session = node.sessions.create()
  const outcomes: string[] = []
  const write = async (): Promise<void> => {
    const receipt = await node.sessions.commit(session.set('n', outcomes.length), { ack: 'stored', copies: 0 })
    outcomes.push(receipt?.outcome ?? 'none')
  }
  void write()
  await member.cluster.run(1_000)
  member.error = new PersistedFileError('unusable', 'No space left on device')
  void write()
  await member.cluster.run(10_000)
  t.deepEqual(outcomes, ['met', 'unknown'])
})

test('sessions that rest in a file that is damaged meanwhile come from another member', async t => {
  const member = new DiskMember({ passivateAfterMs: 500 })
  const [a, b] = await member.cluster.started('a', 'b')
  const { id } = a!.sessions.create({ attributes: [['n', 1]] })
  await member.cluster.run(5_000)
  member.error = new PersistedFileError('damaged', 'A checksum is wrong')
  // The next write finds out.
  b!.sessions.create()
  await member.cluster.run(20_000)
  t.is(member.files, 2)
  t.is(a!.sessions.find(id)?.get('n'), 1)
  t.is(b!.sessions.find(id)?.get('n'), 1)
})

const FULL = new PersistedFileError('unusable', 'No space left on device')
const UNREADABLE = new PersistedFileError('unusable', 'Input/output error')

/** Attribute `n` of these sessions, as requests would get it. */
async function valuesOf(member: DiskMember, { sessions }: Cluster, ids: readonly string[]): Promise<unknown[]> {
  await member.done(Promise.all(ids.map(id => sessions.load?.(id))))
  return ids.map(id => sessions.find(id)?.get('n'))
}

for (const sessions of [{ manager: 'delta' }, { manager: 'backup', partitions: 4 }] as const) {
  const { manager } = sessions
  const memberOf = (options?: Partial<DiskOptions>): DiskMember => Object.assign(new DiskMember(options), { sessions })

  test(`${manager}: a record that has vanished from the file is no logout`, async t => {
    const member = memberOf()
    const [a, b] = await member.cluster.started('a', 'b')
    const ids = [await storedSession(member, a!), await storedSession(member, a!)]
    member.content.delete([...member.content.keys()].find(key => key.includes('/'))!)
    const again = await member.restart()
    await member.cluster.run(10_000)
    for (const node of [again, b!]) t.deepEqual(await valuesOf(member, node, ids), [1, 1])
    t.regex(member.told.join(), /Records are missing/)
  })

  for (const [what, failing] of [
    ['opened', /./],
    ['read', /^entries \w/],
  ] as const) {
    test(`${manager}: a file that cannot be ${what} at the start is merged later, and unknown ids wait for it`, async t => {
      const member = memberOf()
      const ids = [await storedSession(member, await member.start())]
      Object.assign(member, { error: UNREADABLE, failing })
      const node = await member.restart()
      await member.done(
        t.throwsAsync(async () => await node.sessions.load?.(ids[0]!), { name: 'SessionUnavailableError' }),
      )
      ids.push(await storedSession(member, node))
      member.error = undefined
      await member.cluster.run(15_000)
      t.deepEqual(await valuesOf(member, node, [...ids, 'unknown']), [1, 1, undefined])
      t.deepEqual(await valuesOf(member, await member.restart(), ids), [1, 1])
    })
  }

  test(`${manager}: a file that is merged late undoes no logout, and brings its own`, async t => {
    const member = memberOf()
    const [a, b] = await member.cluster.started('a', 'b')
    const ids = [await storedSession(member, a!), await storedSession(member, a!), await storedSession(member, a!)]
    member.cluster.partition(['a'], ['b'])
    for (const [at, node] of [a!, b!].entries())
      node.sessions.invalidate(node.sessions.find(ids[at]!)!, { ack: 'none' })
    await member.cluster.run(10_000)
    member.cluster.crash('a')
    member.cluster.heal()
    member.error = FULL
    const again = await member.start()
    member.error = undefined
    await member.cluster.run(15_000)
    for (const node of [again, b!]) t.deepEqual(await valuesOf(member, node, ids), [undefined, undefined, 1])
  })

  for (const stop of ['first', 'together', 'at once', 'later'] as const) {
    test(`${manager}: in a reload both processes serve, and everything is written if the new one stops ${stop}`, async t => {
      const member = memberOf()
      const old = await member.start()
      const ids = [await storedSession(member, old), await storedSession(member, old)]
      const next = member.cluster.start('a2')
      await member.cluster.run(2_500)
      const node = next.node!
      t.deepEqual(await valuesOf(member, node, ids), [1, 1])
      await member.done(node.sessions.invalidate(node.sessions.find(ids[0]!)!))
      await member.cluster.run(6_000)
      if (stop === 'at once' || stop === 'later') await member.done(old.drain({ graceMs: 0 }))
      ids.push(node.sessions.create({ attributes: [['n', 2]] }).id)
      if (stop === 'later') await member.cluster.run(300)
      if (stop === 'first') await member.done(node.leave())
      await member.done(Promise.all([old.leave(), node.leave()]))
      t.deepEqual(await valuesOf(member, await member.restart(), ids), [undefined, 1, 2])
      if (stop !== 'first') t.deepEqual(member.told, [])
    })
  }

  test(`${manager}: a kill of the new process at the end of a reload loses nothing`, async t => {
    const member = memberOf()
    const old = await member.start()
    const [node] = await member.cluster.started('a2')
    const ids = [await storedSession(member, node!)]
    Object.assign(member, { error: FULL, failing: /^open/ })
    await member.done(old.drain({ graceMs: 0 }))
    member.cluster.crash('a2')
    member.error = undefined
    t.deepEqual(await valuesOf(member, await member.restart(), ids), [1])
  })

  test(`${manager}: a server that dies loses nothing, and does not bring back a session that ended meanwhile`, async t => {
    const member = memberOf()
    const [a, b] = await member.cluster.started('a', 'b')
    const ids = [await storedSession(member, a!), await storedSession(member, a!)]
    member.cluster.crash('a')
    await member.cluster.run(5_000)
    t.deepEqual(await valuesOf(member, b!, ids), [1, 1])
    await member.done(b!.sessions.invalidate(b!.sessions.find(ids[0]!)!))
    t.deepEqual(await valuesOf(member, await member.start(), ids), [undefined, 1])
  })

  test(`${manager}: memoryMaxBytes counts all sessions of the process`, async t => {
    const member = memberOf({ memoryMaxBytes: 200_000 })
    const node = await member.start()
    const keys = Array.from({ length: 100 }, () => node.sessions.create({ attributes: [['n', 'x'.repeat(4_000)]] }).id)
    await member.cluster.run(10_000)
    Object.assign(member, { error: UNREADABLE, failing: /^read/ })
    const reads = await Promise.allSettled(keys.map(async id => node.sessions.find(id)?.get('n')))
    t.true(reads.filter(({ status }) => status === 'fulfilled').length < 50)
  })

  test(`${manager}: maxBytes ends just enough of the oldest sessions, and no other records`, async t => {
    const member = memberOf({ maxBytes: 100_000 })
    const { sessions, users } = await member.start()
    const active = sessions.create({ deferred: true })
    await member.done(users.login(active, 'ann', { signOn: true }))
    await member.done(users.endAll('bob'))
    await member.cluster.run(500)
    const before = [...member.content.keys()]
    const ids: string[] = []
    for (let n = 0; n < 70; n++) {
      if (n < 50) ids.push(sessions.create({ attributes: [['n', 'x'.repeat(2_000)]] }).id)
      sessions.find(active.id)?.touch()
      await member.cluster.run(3_000)
    }
    const left = ids.filter(id => sessions.find(id) !== undefined)
    t.deepEqual(left, ids.slice(-left.length))
    const bytes = Buffer.concat([...member.content.values()]).length
    t.true(bytes > 90_000 && bytes <= 100_000, `${bytes} bytes`)
    t.true(before.every(key => member.content.has(key)))
  })

  test(`${manager}: removeAfterMs sees a use on another member, also on one that was cut off`, async t => {
    const member = memberOf({ removeAfterMs: 10_000 })
    const [a, b] = await member.cluster.started('a', 'b')
    const ids = [1, 2].map(n => a!.sessions.create({ maxInactiveInterval: 0, attributes: [['n', n]] }).id)
    for (const change of [() => {}, () => member.cluster.partition(['a'], ['b']), () => member.cluster.heal()]) {
      change()
      for (let step = 0; step < 5; step++) {
        await member.cluster.run(4_000)
        b!.sessions.find(ids[0]!)!.touch()
      }
    }
    for (const node of [a!, b!]) t.deepEqual(await valuesOf(member, node, ids), [1, undefined])
  })
}

test('in a reload, a stored write of either process is on the disk that they share', async t => {
  const member = new DiskMember({ syncMs: 60_000 })
  for (const { sessions } of [await member.start(), ...(await member.cluster.started('a2'))]) {
    const session = sessions.create({ deferred: true }).set('n', 1)
    t.like(await member.done(sessions.commit(session, { ack: 'stored' })), { outcome: 'met', applied: 0 })
    t.true([...member.content.values()].some(value => value.includes(session.id)))
  }
})

test('passivated sessions can be read while the disk is full, and a stop writes as soon as there is room', async t => {
  const member = new DiskMember({ passivateAfterMs: 500 })
  const node = await member.start()
  const ids = [await storedSession(member, node)]
  await member.cluster.run(3_000)
  Object.assign(member, { error: FULL, failing: /^(open|write)/ })
  ids.push(await storedSession(member, node))
  await member.cluster.run(11_000)
  t.deepEqual(await valuesOf(member, node, ids), [1, 1])
  member.error = undefined
  await member.done(node.leave())
  t.deepEqual(await valuesOf(member, await member.restart(), ids), [1, 1])
})

test('failed reads neither empty a passivated session, nor keep one from expiring', async t => {
  const member = new DiskMember({ passivateAfterMs: 500 })
  const node = await member.start()
  const id = await storedSession(member, node)
  node.sessions.create({ maxInactiveInterval: 5 })
  await member.cluster.run(3_000)
  Object.assign(member, { error: UNREADABLE, failing: /^read/ })
  t.throws(() => node.sessions.find(id)?.get('n'), { name: 'SessionUnavailableError' })
  await member.cluster.run(20_000)
  member.error = undefined
  await member.cluster.run(5_000)
  t.is(node.sessions.find(id)?.get('n'), 1)
  t.is(node.sessions.size, 1)
})

test('a value that an earlier release has torn comes from a peer before the member serves', async t => {
  const member = new DiskMember()
  const [a] = await member.cluster.started('a', 'b')
  const large = 'x'.repeat(9_000)
  const { id, key } = a!.sessions.create({
    attributes: [
      ['large', large],
      ['n', 1],
    ],
  })
  await member.cluster.run(500)
  const entry = member.content.get(`all/${key}`)!
  const value = OWN_CODEC.encode(large)
  const at = entry.indexOf(value)
  entry.copy(entry, at, at + value.length)
  // Without the two fields that later releases add.
  member.content.set('=all', member.content.get('=all')!.subarray(0, -6))
  t.is((await member.restart()).sessions.find(id)?.get('large'), large)
  t.regex(member.told.join(), /^An earlier release has damaged/)
})

for (const sessions of [{ manager: 'delta' }, { manager: 'backup', partitions: 1 }] as const) {
  test(`${sessions.manager}: partitions on disk that the options leave out cause a warning, and stay`, async t => {
    const member = new DiskMember()
    const earlier = { manager: 'backup', partitions: 4 } as const
    const restartWith = async (options: SessionsOptions): Promise<Cluster> => {
      await member.cluster.run(2_000)
      member.sessions = options
      return await member.restart()
    }
    member.sessions = earlier
    await member.start()
    await restartWith(sessions)
    const node = await restartWith(earlier)
    t.deepEqual(member.told, [], 'empty partitions do not count')
    const ids = Array.from({ length: 12 }, () => node.sessions.create({ attributes: [['n', 1]] }).id)
    await restartWith(sessions)
    t.deepEqual(await valuesOf(member, await restartWith(earlier), ids), Array(12).fill(1))
    t.is(member.told.length, 1)
    t.regex(member.told.join(), /sessions\.manager or sessions\.partitions/)
  })

  for (const end of ['a peer is back', 'a minute is over']) {
    test(`${sessions.manager}: after a start alone with a damaged file, unknown ids wait until ${end}`, async t => {
      const member = Object.assign(new DiskMember(), { sessions })
      member.error = new PersistedFileError('damaged', 'A checksum is wrong')
      const node = await member.start()
      const id = await storedSession(member, node)
      await member.done(
        t.throwsAsync(async () => await node.sessions.load?.('unknown'), { name: 'SessionUnavailableError' }),
      )
      if (end === 'a peer is back') await member.cluster.started('b')
      await member.cluster.run(end === 'a peer is back' ? 3_000 : 60_000)
      t.deepEqual(await valuesOf(member, node, [id, 'unknown']), [1, undefined])
    })
  }
}
