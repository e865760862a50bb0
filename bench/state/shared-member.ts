import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import { type Cluster, createCluster } from '../../lib/index.js'
import { type Deployer, startDeployer } from '../../lib/integrations/deploy/index.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'

/** The orders of a process of the bench `shared`. */
export interface SharedOrders {
  join(config: { name: string; group: LoopbackGroup }): Promise<void>
  open(nothing: null): Promise<void>
  /** Closes the map, and copies it again. */
  reopen(nothing: null): Promise<void>
  /** Sets keys of the map. They all end after `endsInMs`, if that is given. */
  fill(config: { keys: number; endsInMs?: number }): Promise<void>
  /** Counts one hit for each of so many new keys. */
  flood(keys: number): Promise<void>
  clear(nothing: null): void
  /** Resolves when the map has this many keys, and no memory of removed ones. */
  holds(records: number): Promise<void>
  /** The longest turn of the event loop since the last call. `runningMs`: the longest without its waits for a core. */
  longestTurn(nothing: null): { turnMs: number; runningMs: number }
  deploy(config: { deployDir: string; watchDir: string; publicKeys: string[] }): Promise<void>
  deployed(nothing: null): Promise<void>
  /** How far the resident memory has risen since `deploy`, in MiB. */
  peak(nothing: null): number
}

/** Writes in one turn of the event loop. They are the application's work, and are measured too. */
const TOGETHER = 50

/** Linux: the second number is how many nanoseconds this thread has waited for a core. */
const THREAD_TIMES = '/proc/thread-self/schedstat'

const turns = monitorEventLoopDelay({ resolution: 2 })
let cluster: Cluster
let deployer: Deployer
let runningMs = 0
let startBytes = 0
let peakBytes = 0

serve<SharedOrders>({
  async join({ name, group }) {
    cluster = await createCluster({ ...loopbackOptions(name, group), secret: group.group.repeat(2) })
  },
  async open() {
    await Promise.all([cluster.map('many').ready, cluster.counters('many').ready])
    turns.enable()
    if (existsSync(THREAD_TIMES)) watchRunning()
  },
  async reopen() {
    cluster.map('many').close()
    await cluster.map('many').ready
  },
  async fill({ keys, endsInMs }) {
    const map = cluster.map('many')
    const endMs = performance.now() + (endsInMs ?? Infinity)
    for (let key = 1; key <= keys; key++) {
      const options = endMs === Infinity ? {} : { ttlMs: endMs - performance.now() }
      if (key % TOGETHER === 0) await map.setAcked(`key-${key}`, key, options)
      else map.set(`key-${key}`, key, options)
    }
  },
  async flood(keys) {
    for (let key = 1; key <= keys; key++) {
      cluster.counters('many').add(`key-${key}`, 1, { windowMs: 86_400_000 })
      if (key % TOGETHER === 0) await delay(2)
    }
  },
  clear: () => cluster.map('many').clear(),
  async holds(count) {
    const isThere = ({ records, tombstones } = cluster.map('many').stats()): boolean =>
      records === count && tombstones === 0
    while (!isThere()) await delay(100)
  },
  longestTurn() {
    const longest = { turnMs: turns.max / 1e6, runningMs }
    turns.reset()
    runningMs = 0
    return longest
  },
  async deploy(config) {
    deployer = await startDeployer({ cluster, ...config })
    startBytes = process.memoryUsage.rss()
    setInterval(() => (peakBytes = Math.max(peakBytes, process.memoryUsage.rss())), 5)
  },
  async deployed() {
    if (deployer.files.length === 0) await once(deployer, 'deployed')
  },
  peak: () => (peakBytes - startBytes) / 2 ** 20,
})

/** Two busy members and the threads of their engines share the cores, so a turn can also be long because it was interrupted. */
function watchRunning(): void {
  const ownMs = (): number => performance.now() - Number(readFileSync(THREAD_TIMES, 'latin1').split(' ')[1]) / 1e6
  let lastMs = ownMs()
  setInterval(() => {
    const nowMs = ownMs()
    runningMs = Math.max(runningMs, nowMs - lastMs)
    lastMs = nowMs
  }, 2)
}
