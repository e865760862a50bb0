/** Deploys servers with `backup` that each have a tenth of a core, under traffic: `small-containers.js [PATTERN]`. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { loopbackGroup } from '../../bench/harness/loopback.js'
import { Worker } from '../../bench/harness/worker.js'
import { RollingUpdate } from '../helpers/rolling-update.js'
import { until } from '../netns/host.js'
import { limitCpu } from './cpu-quota.js'
import type { SmallOrders } from './small-server.js'
import { ask, Visitors } from './visitors.js'

const [pattern = ''] = process.argv.slice(2)
const SHARE = 0.1
const WITHIN_MS = 600_000
/** The ids of 20,000 sessions. */
const BATCHES = Array.from({ length: 200 }, (_, batch) => Array.from({ length: 100 }, (_, at) => `idle-${batch}-${at}`))

class Pods {
  readonly warnings: string[] = []
  readonly drainSeconds: number[] = []
  readonly workers = new Map<string, Worker<SmallOrders>>()
  /** The URLs of those that get requests. */
  readonly ready = new Map<string, string>()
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

async function scenario(
  title: string,
  length: number,
  deploy: (pods: Pods, old: string[]) => Promise<unknown>,
): Promise<void> {
  if (!new RegExp(pattern).test(title)) return
  const [pods, old] = [new Pods(), Array.from({ length }, (_, at) => `old${at + 1}`)]
  const first = (): Worker<SmallOrders> => [...pods.workers.values()][0]!
  let [turn, found] = [0, 0]
  const visitors = new Visitors(200, () => [...pods.ready.values()][turn++ % pods.ready.size]!)
  try {
    await Promise.all(old.map(pods.start))
    for (const ids of BATCHES) await first().ask('create', ids)
    await visitors.visitAll()
    const requests = await visitors.during(() => pods.whileLimited(() => deploy(pods, old)))
    await first().ask('settle', null)
    for (const ids of BATCHES) found += await first().ask('count', ids)
    console.log(
      `${title}: drains of ${pods.drainSeconds.join(', ')} s; ${visitors.failures.length} of ${requests} requests failed`,
    )
    assert.equal(found, 20_000)
    await visitors.visitAll()
    assert.deepEqual(
      pods.warnings.filter(text => /DATA_LOST|without a graceful/.test(text)),
      [],
    )
    console.log(`ok: ${title}`)
  } catch (error) {
    console.log(`FAILED: ${title}`, error, pods.warnings)
    process.exitCode = 1
  }
  for (const worker of pods.workers.values()) worker.kill()
}

await scenario('six to two', 6, (pods, old) => Promise.all(old.slice(2).map(pods.stop)))

await scenario("Kubernetes' default rollout", 8, async (pods, old) => {
  const update = new RollingUpdate(pods, old)
  await until('the rollout is complete', WITHIN_MS, async () => update.step())
  await Promise.all(update.stops)
})
