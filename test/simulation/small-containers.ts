import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { readyAnswer } from '../../lib/http/index.js'
import { type Cluster, createCluster, type DrainOptions, type DrainReport } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SimCore } from '../helpers/sim-core.js'
import { settled } from './counters.js'
import { SimFolder } from './disk/sim-folder.js'
import { answerOf } from './placement/outages.js'

/** What holds the data. */
export type Holder = 'delta' | 'backup' | 'map'

const ITEMS = 240
const VALUE = 'x'.repeat(8_000)
/** That is about a tenth of a core. With the slow links, a copy of all items takes half a minute. */
const MS_PER_KIB = 1
const WITHIN_MS = 900_000

/** `prefix1`, `prefix2` and so on. */
export function named(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, at) => `${prefix}${at + 1}`)
}

/** Members with slow links and little CPU, and the supervisor that starts and stops them. */
export class SmallContainers {
  readonly sim: SimCluster<Cluster>
  /** `member CODE: message` for each warning. */
  readonly warnings: string[] = []
  /** The folder for `persist` of each member. Default: none. */
  folderOf: ((name: string) => string) | undefined
  runtime: Partial<Runtime> = {}
  readonly #holder: Holder
  readonly #confirmed: string[] = []
  readonly #folders = new Map<string, SimFolder>()
  #isSlow = false
  #writes = 0

  constructor(holder: Holder, seed: number) {
    this.#holder = holder
    this.sim = new SimCluster({
      seed,
      network: { limits: { windowBytes: 4_096 } },
      launch: async launch => {
        const { name, runtime } = launch
        const warn = ({ code }: { code?: string }, text: string): void =>
          void this.warnings.push(`${name} ${code}: ${text}`)
        const id = this.folderOf?.(name)
        if (id !== undefined && !this.#folders.has(id)) this.#folders.set(id, new SimFolder(id, seed))
        const storage = this.#folders.get(id ?? '')?.storageOf(launch, () => {})
        if (this.#isSlow) runtime.process.core = new SimCore(this.sim.sim, MS_PER_KIB)
        const cluster = await createCluster({
          name,
          runtime: { ...runtime, ...this.runtime },
          sessions: holder === 'backup' ? { manager: 'backup', partitions: 24 } : { ...(storage && { storage }) },
          logger: { info() {}, warn, error: warn },
        })
        if (holder === 'map') cluster.map('items', { persist: storage !== undefined })
        return cluster
      },
    })
  }

  /** Starts the first members, and stores the items. From then on, the members are slow, and keep storing small items. */
  async begin(names: readonly string[]): Promise<this> {
    const { sim } = this
    await sim.started(...names)
    await sim.run(5_000)
    for (let count = 0; count < ITEMS; count += 10)
      await this.done(Promise.all(Array.from({ length: 10 }, () => this.#store(VALUE))))
    await sim.run(2_000)
    this.#isSlow = true
    sim.network.setQuality({ minDelayMs: 20, maxDelayMs: 30 })
    for (const { runtime } of sim.members) runtime.process.core = new SimCore(sim.sim, MS_PER_KIB)
    const write = (): void => {
      if (!this.#isSlow) return
      this.#store('small').catch(() => {})
      sim.sim.schedule(300, 'visitor', '', write)
    }
    write()
    return this
  }

  /** The members that a load balancer would use. */
  get ready(): string[] {
    const isReady = (node: Cluster | undefined): boolean => node !== undefined && readyAnswer(node).status === 200
    return this.sim.members.flatMap(({ name, node, state }) => (state === 'running' && isReady(node) ? name : []))
  }

  async add(...names: string[]): Promise<void> {
    for (const name of names) this.sim.start(name)
    await this.until(() => names.every(name => this.ready.includes(name)))
  }

  /** Acts like SIGTERM, which ends a member at once while it is starting. */
  async stop(name: string, options?: DrainOptions): Promise<DrainReport | undefined> {
    const report = await this.sim.member(name).node?.drain(options)
    this.sim.crash(name)
    return report
  }

  stopAll(names: readonly string[], options?: DrainOptions): Promise<(DrainReport | undefined)[]> {
    return this.done(Promise.all(names.map(name => this.stop(name, options))))
  }

  async until(isDone: () => boolean): Promise<void> {
    for (const endMs = this.sim.sim.now + WITHIN_MS; !isDone(); await this.sim.run(100))
      if (this.sim.sim.now > endMs) throw new Error(`Never true: ${isDone}`)
  }

  done<T>(work: Promise<T>): Promise<T> {
    return settled(this.sim, work, WITHIN_MS)
  }

  /** Makes the members fast again, and counts the confirmed items that are gone. */
  async lost(): Promise<number> {
    // Otherwise new events would overtake those that wait for a core.
    await this.sim.run(3_000)
    this.#isSlow = false
    this.sim.network.setQuality({ minDelayMs: 1, maxDelayMs: 2 })
    await this.until(() => this.ready.length === this.sim.members.length)
    for (const { runtime } of this.sim.members) runtime.process.core = undefined
    await this.sim.run(5_000)
    const node = this.sim.members[0]!.node!
    const isThere = async (id: string): Promise<boolean> =>
      this.#holder === 'map' ? node.map('items').has(id) : (await answerOf(node, { id, tokens: [] })) === 'shown'
    let lost = 0
    for (let at = 0; at < this.#confirmed.length; at += 50)
      for (const found of await this.done(Promise.all(this.#confirmed.slice(at, at + 50).map(isThere))))
        if (!found) lost++
    return lost
  }

  async #store(value: string): Promise<void> {
    const [id, { ready }] = [`item ${++this.#writes}`, this]
    if (ready.length === 0) return
    const node = this.sim.node(ready[this.#writes % ready.length]!)
    const receipt = await (this.#holder === 'map'
      ? node.map('items').setAcked(id, value)
      : node.sessions.commit(node.sessions.create({ id, deferred: true }).set('value', value)))
    if (!this.#isSlow || receipt?.outcome === 'met') this.#confirmed.push(id)
  }
}
