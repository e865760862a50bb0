// Maps on disk in simulated upgrades and rollbacks.
import assert from 'node:assert/strict'
import * as today from '../../lib/index.js'
import type { Launch } from '../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { PersistHosts } from '../simulation/disk/persist-hosts.js'
import type { FolderLibrary } from '../simulation/disk/sim-folder.js'

interface Release extends Pick<typeof today, 'createCluster'> {
  readonly folders?: FolderLibrary
}

/** A release, and the option `persist` that the application gives to its map. */
type Version = `${'old' | 'new'}${'' | ' with true' | ' with false' | ' without the map'}`

/** An application with login codes in a map. In `hosts`, each letter stands for a process on that host. */
class Site extends PersistHosts {
  readonly #old: Release
  readonly #versions: Map<string, Version>
  readonly #random: SimRandom
  readonly #deleted = new Set<string>()
  readonly #live = new Set<string>()
  readonly #steps: string[] = []
  #running: string[] = []

  constructor(seed: number, old: Release) {
    const versions = new Map<string, Version>()
    super(seed, (cluster, name) => {
      if (versions.get(name)?.endsWith('without the map')) return
      const option = versions.get(name)?.split(' with ')[1]
      return cluster.map('codes', option === undefined ? {} : { persist: option === 'true' }).ready
    })
    this.#old = old
    this.#versions = versions
    this.#random = new SimRandom(`stored maps ${seed}`)
  }

  protected override create(launch: Launch): Promise<today.Cluster> {
    const { name, runtime } = launch
    const release: Release = this.#versions.get(name)?.startsWith('old') ? this.#old : today
    const storage = this.folder(name[0]).storageOf(launch, text => this.warnings.push(text), release.folders)
    return release.createCluster({ runtime, sessions: { storage } })
  }

  async start(hosts: string, version: Version): Promise<void> {
    const names = Array.from(hosts, (host, at) => `${host}${this.#versions.size + at}`)
    for (const name of names) this.#versions.set(name, version)
    this.#steps.push(`start ${names} ${version}`)
    await this.started(...names)
    if (!version.endsWith('without the map')) this.#running.push(...names)
    this.#check()
    // A host without valid files awaits no folder, so it can be ready before another has opened the map. It can only delete what it has.
    const sizes = (): Set<number> => new Set(this.#running.map(name => this.sim.node(name).map('codes').size))
    await this.sim.runUntil(() => sizes().size <= 1, { within: 1_000, what: 'all have the keys' })
  }

  /** Stops the processes one after the other. Those that remain go on writing. */
  async stop(isNewestFirst = this.#random.chance(0.5)): Promise<void> {
    for (const name of isNewestFirst ? this.#running.toReversed() : this.#running) await this.#drain(name)
  }

  /** Stops the processes of these hosts at once. */
  async quit(hosts = 'abcd'): Promise<void> {
    const names = this.#running.filter(name => hosts.includes(name[0]!))
    this.#steps.push(`quit ${names}`)
    await this.done(Promise.all(names.map(name => this.sim.node(name).leave())))
    for (const name of names) this.sim.crash(name)
    this.#running = this.#running.filter(name => !names.includes(name))
  }

  async crash(): Promise<void> {
    this.#steps.push('crash')
    await this.sim.run(2_000)
    this.killAll()
    this.#running = []
  }

  /** `hasSurge`: each successor starts before its predecessor stops. */
  async roll(version: Version, hasSurge: boolean, count = Infinity): Promise<void> {
    for (const name of this.#running.slice(0, count)) {
      if (!hasSurge) await this.#drain(name)
      await this.start(name[0]!, version)
      await this.work()
      if (hasSurge) await this.#drain(name)
    }
  }

  /** Uses a code, even if a restart has lost it, and issues two new ones. */
  async work(): Promise<void> {
    const map = (): today.ReplicatedMap<unknown> => this.sim.node(this.#random.pick(this.#running)).map('codes')
    for (const code of [...this.#live].slice(0, 1)) {
      await this.done(map().deleteAcked(code, { copies: 'all' }))
      this.#live.delete(code)
      this.#deleted.add(code)
    }
    for (let n = 0; n < 2; n++) {
      const code = `code ${this.#live.size + this.#deleted.size}`
      const { outcome } = await this.done(map().setAcked(code, 1, { copies: 'all' }))
      assert.notEqual(outcome, 'unknown', this.#story)
      this.#live.add(code)
    }
    await this.sim.run(this.#random.pick([0, 300, 2_000]))
    this.#check()
  }

  /** The codes that are here now must be here when the result is called. */
  remember(): () => void {
    const keys = (): string[] => [...this.sim.node(this.#running[0]!).map('codes').keys()]
    const before = keys()
    assert.notDeepEqual(before, [], this.#story)
    return () => {
      const lost = before.filter(code => this.#live.has(code) && !keys().includes(code))
      assert.deepEqual(lost, [], this.#story)
    }
  }

  get #story(): string {
    return `seed ${this.sim.sim.seed}: ${this.#steps.join('; ')}`
  }

  async #drain(name: string): Promise<void> {
    this.#steps.push(`stop ${name}`)
    await this.done(this.sim.node(name).drain({ graceMs: 0 }))
    this.sim.crash(name)
    this.#running = this.#running.filter(one => one !== name)
    if (this.#running.length > 0) await this.work()
  }

  #check(): void {
    for (const name of this.#running) {
      const returned = [...this.sim.node(name).map('codes').keys()].filter(code => this.#deleted.has(code))
      assert.deepEqual(returned, [], `deleted keys are back on ${name}, ${this.#story}`)
    }
  }
}

/** Rolling updates, some of them partial, and full stops between the two releases. */
async function wander(site: Site, hosts: string, random: SimRandom): Promise<void> {
  await site.start(hosts, 'old')
  for (let step = 0; step < 8; step++) {
    const version = random.pick(['old', 'new', 'new'] as const)
    const how = random.pick(['roll', 'roll', 'canary', 'stop', 'stop', 'crash'] as const)
    await site.work()
    if (how === 'roll' || how === 'canary')
      await site.roll(version, hosts.length === 1 || random.chance(0.5), how === 'roll' ? Infinity : 1)
    else await site[how]().then(() => site.start(hosts, version))
  }
  await site.work()
  await site.work()
  const isKept = site.remember()
  await site.roll('new', true)
  await site[random.pick(['stop', 'crash'] as const)]()
  await site.start(hosts, 'new')
  isKept()
}

/** What each run in turn does with the map, with full stops between them, and whether the last one must have the keys of the one before. */
const RESTARTS: readonly (readonly [readonly Version[], isKept: boolean])[] = [
  [['old', 'new'], true],
  [['new', 'old'], true],
  [['new', 'old', 'new'], true],
  [['old with true', 'new', 'old with true', 'new with true'], true],
  [['old', 'new with false', 'old'], false],
  [['new', 'old with false', 'new'], false],
  [['new', 'new with false', 'new'], false],
]

async function restart(site: Site, hosts: string, [versions, mustKeep]: (typeof RESTARTS)[number]): Promise<void> {
  let isKept = (): void => {}
  for (const [at, version] of versions.entries()) {
    await site.start(hosts, version)
    if (mustKeep && at === versions.length - 1) isKept()
    for (let n = 0; n < 3; n++) await site.work()
    await site.sim.run(2_000)
    isKept = site.remember()
    await site.stop()
  }
}

/** Histories that chance rarely produces. The site checks at each step that no deleted key is back. */
const HISTORIES: Record<string, (site: Site) => Promise<void>> = {
  async 'a host with files joins a group that has begun without them'(site) {
    await site.start('a', 'new')
    await site.work()
    await site.quit()
    await site.start('b', 'old')
    await site.start('a', 'new')
    await site.work()
    await site.stop(true)
    await site.start('ab', 'new')
  },
  async 'a host has only copied the map before the rollback'(site) {
    await site.start('a', 'new')
    await site.work()
    await site.start('b', 'new')
    await site.quit()
    await site.start('ab', 'old')
    await site.work()
    await site.stop()
    await site.start('ab', 'new')
  },
  async 'a worker that lacks the map holds the folder throughout a rollback'(site) {
    await site.start('a', 'new without the map')
    for (const version of ['new', 'old', 'new'] as const) {
      await site.start('a', version)
      await site.work()
      await site.stop()
    }
  },
  async 'a worker of one release holds the folder of a host, while the other release uses the map elsewhere'(site) {
    await site.start('ab', 'old')
    await site.work()
    await site.quit()
    await site.start('a', 'new without the map')
    await site.start('b', 'old')
    await site.work()
    const isKept = site.remember()
    await site.stop()
    await site.start('a', 'old')
    isKept()
  },
}

/** `dist`: the build of the last release. */
export async function checkStoredMaps(dist: string, seed: number): Promise<void> {
  const [{ createCluster }, ...parts] = await Promise.all(
    ['index', 'storage/disk/persist-folder', 'storage/disk/persisted-file'].map(
      name => import(`${dist}/lib/${name}.js`),
    ),
  )
  const old = { createCluster, folders: Object.assign({}, ...parts) }
  const random = new SimRandom(`plan ${seed}`)
  for (const hosts of ['a', 'aa', 'ab', 'aabc']) await wander(new Site(seed, old), hosts, random)
  for (const history of Object.values(HISTORIES)) await history(new Site(seed, old))
  for (const row of RESTARTS) await restart(new Site(seed, old), random.pick(['a', 'aa', 'ab']), row)
}
