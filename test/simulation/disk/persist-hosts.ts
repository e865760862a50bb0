import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { ignorable } from '../../../lib/sessions/session/temporary.js'
import { type Launch, SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SimFolder } from './sim-folder.js'

/** Processes with `persist` and random member names. `a1` and `a2` share the folder `a`. `x1` is a client, and `m1` has no disk. */
export class PersistHosts {
  readonly sim: SimCluster<Cluster>
  readonly warnings: string[] = []
  readonly #folders = new Map<string, SimFolder>()

  /** `open`: what the application does at its start. */
  constructor(seed: number, open?: (cluster: Cluster, name: string) => unknown) {
    this.sim = new SimCluster({
      seed,
      launch: async launch => {
        const cluster = await this.create(launch)
        await open?.(cluster, launch.name)
        return cluster
      },
    })
  }

  protected create(launch: Launch): Promise<Cluster> {
    const { name, runtime } = launch
    return createCluster({ runtime, ...(name.startsWith('x') ? { mode: 'client' } : this.optionsOf(launch)) })
  }

  protected optionsOf(launch: Launch): ClusterOptions {
    const { name } = launch
    const storage = this.folder(name[0]).storageOf(launch, text => this.warnings.push(`${name}: ${text}`))
    return { sessions: name.startsWith('m') ? {} : { storage } }
  }

  folder(id = 'a'): SimFolder {
    if (!this.#folders.has(id)) this.#folders.set(id, new SimFolder(id, this.sim.sim.seed))
    return this.#folders.get(id)!
  }

  /** Kills all processes at once. */
  killAll(): void {
    for (const { name } of this.sim.members) this.sim.crash(name)
  }

  /** All hosts lose power; see `SimVolume.losePower`. */
  losePower(survives?: number): void {
    this.killAll()
    for (const { volume } of this.#folders.values()) volume.losePower(survives)
  }

  async started(...names: string[]): Promise<Cluster[]> {
    for (const name of names) this.sim.start(name)
    await this.sim.runUntil(() => names.every(name => this.sim.member(name).node), { within: 60_000 })
    return names.map(name => this.sim.node(name))
  }

  /** Lets time pass until the work is done. */
  async done<T>(work: Promise<T> | T): Promise<T> {
    let isDone = false
    const result = ignorable(Promise.resolve(work).finally(() => (isDone = true)))
    await this.sim.runUntil(() => isDone, { within: 60_000, what: 'the work is done' })
    return await result
  }

  async logIn(name: string): Promise<string> {
    const { sessions } = this.sim.node(name)
    const session = sessions.create()
    await this.done(sessions.commit(session.set('user', name)))
    return session.id
  }

  async logOut(name: string, id: string): Promise<void> {
    const { sessions } = this.sim.node(name)
    await this.done(sessions.invalidate(sessions.find(id)!))
  }

  /** Kills all processes, after their changes have had time to reach the disks. */
  async crashAll(): Promise<void> {
    await this.sim.run(1_000)
    this.killAll()
  }

  /** When each of these starting processes is ready, and what it then says about some sessions. */
  async whenReady(names: readonly string[], ids: readonly string[]): Promise<{ afterMs: number; states: string }[]> {
    const found = new Map<string, { afterMs: number; states: string }>()
    const sinceMs = this.sim.sim.now
    const areReady = (): boolean => {
      for (const name of names.filter(one => !found.has(one) && this.sim.member(one).node !== undefined))
        found.set(name, { afterMs: this.sim.sim.now - sinceMs, states: this.states(name, ids) })
      return found.size === names.length
    }
    await this.sim.runUntil(areReady, { within: 90_000, what: 'the processes are ready' })
    return [...found.values()]
  }

  states(name: string, ids: readonly string[]): string {
    return ids.map(id => this.sim.node(name).sessions.stateOf(id)).join(' ')
  }
}
