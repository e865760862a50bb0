import test from 'ava'
import sinon from 'sinon'
import type { ClusterOptions, DrainOptions } from '../../../lib/index.js'
import { CopyImage } from '../../../lib/replication/image/copy-image.js'
import type { Launch } from '../../../lib/testing/sim-cluster.js'
import { hasImage, IMAGE, runImages } from './image-run.js'
import { PersistHosts } from './persist-hosts.js'

const HOUR_MS = 3_600_000

/** Hosts with some sessions. */
class Hosts extends PersistHosts {
  ids: string[] = []
  sessions: ClusterOptions['sessions'] = {}

  static async running(...names: string[]): Promise<Hosts> {
    const hosts = new Hosts(1)
    await hosts.started(...names)
    for (let count = 0; count < 8; count++) hosts.ids.push(await hosts.logIn(names[0]!))
    await hosts.sim.run(1_500)
    return hosts
  }

  protected override optionsOf(launch: Launch): ClusterOptions {
    // With small pieces, an image takes several turns.
    return { sessions: { ...super.optionsOf(launch).sessions, ...this.sessions }, replication: { chunkBytes: 1_024 } }
  }

  /** Returns whether an image is left. */
  async stop(names: readonly string[], options: DrainOptions = {}): Promise<boolean> {
    await this.done(Promise.all(names.map(name => this.sim.node(name).drain({ graceMs: 0, ...options }))))
    for (const name of names) this.sim.crash(name)
    return hasImage(this.folder())
  }

  /** Where the first of them has got the sessions, and what it says of the first two. */
  async restart(...names: string[]): Promise<string> {
    const { scans } = this.folder()
    await this.started(...names)
    const source = this.folder().scans === scans ? 'image' : 'database'
    return `${source}${hasImage(this.folder()) ? ', not removed' : ''}: ${this.states(names[0]!, this.ids.slice(0, 2))}`
  }
}

for (const seed of [1, 2, 3, 4]) {
  test(`a start restores what the database has, whatever became of the image, seed ${seed}`, async t => {
    const { faults, loaded } = await runImages(seed)
    t.deepEqual(faults, [])
    t.true(loaded > 0)
  })
}

for (const names of [['a1'], ['a1', 'a2', 'a3'], ['a1', 'b1']]) {
  test(`after a clean shutdown of ${names}, the start reads only the image, and later changes survive a crash`, async t => {
    const hosts = await Hosts.running(...names)
    t.true(await hosts.stop(names))
    t.is(await hosts.restart(...names), 'image: current current')
    await hosts.logOut('a1', hosts.ids[0]!)
    await hosts.crashAll()
    t.is(await hosts.restart(...names), 'database: absent current')
  })
}

test('changes that arrive after the snapshot come from the database', async t => {
  const hosts = await Hosts.running('a1', 'b1')
  const [a1, b1] = [hosts.sim.node('a1'), hosts.sim.node('b1')]
  const [ended, renamed] = hosts.ids.map(id => b1.sessions.find(id)!)
  void b1.sessions.invalidate(ended!)
  void renamed!.changeId()
  hosts.ids[1] = renamed!.id
  await hosts.done(Promise.all([a1.leave(), b1.leave()]))
  hosts.killAll()
  t.is(await hosts.restart('a1', 'b1'), 'image: absent current')
})

test('the downtime counts as idle, also while the clock of the group is unknown', async t => {
  const hosts = await Hosts.running('a1', 'b1')
  const { sessions } = hosts.sim.node('a1')
  for (const [at, maxInactiveInterval] of [3_000, 4_000].entries())
    await hosts.done(sessions.commit(Object.assign(sessions.find(hosts.ids[at]!)!, { maxInactiveInterval })))
  await hosts.stop(['a1', 'b1'])
  await hosts.sim.run(HOUR_MS)
  t.is(await hosts.restart('a1', 'b1'), 'image: absent current')
  await hosts.sim.run(600_000)
  t.is(hosts.states('a1', hosts.ids.slice(0, 2)), 'absent absent')
})

test('an image is ignored if the clock was set back', async t => {
  const hosts = await Hosts.running('a1')
  await hosts.stop(['a1'])
  hosts.sim.jumpWallClock('a1', -HOUR_MS)
  t.is(await hosts.restart('a1'), 'database: current current')
})

test('an image is ignored if a process has opened the database, even if it has not written a header', async t => {
  const hosts = await Hosts.running('a1')
  await hosts.stop(['a1'])
  hosts.folder().database.set('file', Buffer.from('1 2'))
  t.is(await hosts.restart('a1'), 'database: current current')
})

test('an image is ignored beside a backup of the database', async t => {
  const hosts = await Hosts.running('a1')
  const { database } = hosts.folder()
  const backup = new Map(database)
  await hosts.logOut('a1', hosts.ids[0]!)
  await hosts.stop(['a1'])
  for (const [key, value] of backup) database.set(key, value)
  t.is(await hosts.restart('a1'), 'database: current current')
})

test.serial('an image of another release is ignored', async t => {
  const hosts = await Hosts.running('a1')
  await hosts.stop(['a1'])
  const layout = sinon.stub(CopyImage.prototype, 'layout').get(() => 'another')
  t.teardown(() => layout.restore())
  t.is(await hosts.restart('a1'), 'database: current current')
})

test('an image is ignored if a listener must see each session', async t => {
  const hosts = await Hosts.running('a1')
  await hosts.stop(['a1'])
  hosts.sessions = { isAnonymous: () => false }
  t.is(await hosts.restart('a1'), 'database: current current')
})

test('an image that is cut off is ignored', async t => {
  for (const length of [0, 10, 100, -1]) {
    const hosts = await Hosts.running('a1')
    const { volume } = hosts.folder()
    await hosts.stop(['a1'])
    volume.write(IMAGE, volume.read(IMAGE).subarray(0, length))
    t.is(await hosts.restart('a1'), 'database: current current')
  }
})

test('an image is removed if the database cannot be written, which may need its room', async t => {
  const hosts = await Hosts.running('a1')
  await hosts.stop(['a1'])
  hosts.folder().volume.room = { bytes: 0, error: 'ENOSPC' }
  await hosts.started('a1')
  await hosts.sim.run(2_000)
  t.false(hasImage(hosts.folder()))
})

const NO_IMAGE: Record<string, (hosts: Hosts) => DrainOptions | unknown> = {
  'its write fails': hosts =>
    void (hosts.folder().volume.fails = (call, file) => (call === 'write' && file === IMAGE ? 'EDQUOT' : undefined)),
  'the last write of the database fails': hosts => {
    hosts.folder().volume.fails = (_, file) => (file === 'database' ? 'EIO' : undefined)
    hosts.sim.node('a1').sessions.create()
  },
  'the drain has no time left': () => ({ handOverTimeoutMs: 0 }),
  'the drain is aborted': () => ({ signal: AbortSignal.abort() }),
  'a leave ends the drain': hosts => {
    hosts.sim.sim.schedule(10, 'leave', '', () => void hosts.sim.node('a1').leave())
    return { graceMs: 1_000 }
  },
  'the disk is slow': hosts => {
    hosts.folder().volume.fails = (call, file) => {
      if (call !== 'write' || file !== IMAGE || hosts.sim.member('a1').state !== 'running') return undefined
      hosts.sim.pause('a1')
      hosts.sim.sim.schedule(4_000, 'resume', '', () => hosts.sim.resume('a1'))
      return undefined
    }
    return { handOverTimeoutMs: 60_000 }
  },
}

for (const [reason, prepare] of Object.entries(NO_IMAGE)) {
  test(`no image is left if ${reason}`, async t => {
    const hosts = await Hosts.running('a1')
    t.false(await hosts.stop(['a1'], prepare(hosts) as DrainOptions | undefined))
    Object.assign(hosts.folder().volume, { room: undefined, fails: undefined })
    t.is(await hosts.restart('a1'), 'database: current current')
  })
}

test('an image leaves room for the database', async t => {
  const hosts = await Hosts.running('a1')
  const { volume } = hosts.folder()
  await hosts.stop(['a1'])
  const { length } = volume.read(IMAGE)
  for (const factor of [2, 4]) {
    await hosts.started('a1')
    volume.freeBytes = factor * length
    t.is(await hosts.stop(['a1']), factor === 4)
  }
})

test('no image is left with sessions that the shutdown has ended', async t => {
  const hosts = new Hosts(1)
  hosts.sessions = { expireSessionsOnShutdown: true }
  await hosts.started('a1')
  await hosts.logIn('a1')
  t.false(await hosts.stop(['a1']))
})

test('no image is written while another process of the folder stays', async t => {
  const hosts = await Hosts.running('a1', 'a2')
  const { volume, holder } = hosts.folder()
  volume.fails = (call, file) => void t.false(call === 'open' && file === IMAGE)
  await hosts.stop([holder!])
})
