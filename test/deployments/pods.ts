import { existsSync } from 'node:fs'
import { loopbackGroup } from '../../bench/harness/loopback.js'
import { Worker } from '../../bench/harness/worker.js'
import { until } from '../netns/host.js'
import { limitCpu } from './cpu-quota.js'
import type { SmallOrders } from './small-server.js'
import { ask } from './visitors.js'

/** The share of a core that `whileLimited` leaves to each process. */
const SHARE = 0.1
export const WITHIN_MS = 600_000

/** The processes of a site with `backup`, and the supervisor that starts and stops them. */
export class Pods {
  readonly warnings: string[] = []
  readonly drainSeconds: number[] = []
  readonly workers: Map<string, Worker<SmallOrders>> = new Map()
  /** The URLs of those that get requests. */
  readonly ready: Map<string, string> = new Map()
  readonly #group = loopbackGroup(16)
  #limits: (() => void)[] | undefined

  readonly isReady = (name: string): boolean => this.ready.has(name)

  readonly start = async (name: string): Promise<void> => {
    const worker = new Worker<SmallOrders>('../test/deployments/small-server.js', ['--no-warnings'])
    worker.onTold = warning => this.warnings.push(String(warning))
    this.workers.set(name, worker)
    this.#limits?.push(limitCpu(worker.pid, SHARE))
    const url = `http://127.0.0.1:${await worker.ask('open', { name, group: this.#group }, WITHIN_MS)}/`
    await until(`${name} is ready`, WITHIN_MS, async () => (await ask(`${url}ready`)).status === 200)
    this.ready.set(name, url)
  }

  readonly stop = async (name: string): Promise<void> => {
    const [{ pid }, startMs] = [this.workers.get(name)!, performance.now()]
    this.ready.delete(name)
    process.kill(pid, 'SIGTERM')
    await until(`${name} has ended`, WITHIN_MS, async () => !existsSync(`/proc/${pid}`))
    this.workers.delete(name)
    this.drainSeconds.push(Math.round((performance.now() - startMs) / 1_000))
  }

  async whileLimited(run: () => Promise<unknown>): Promise<void> {
    this.#limits = [...this.workers.values()].map(({ pid }) => limitCpu(pid, SHARE))
    await run()
    for (const end of this.#limits) end()
  }
}
