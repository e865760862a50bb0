/** Deploys servers with `backup` that each have a tenth of a core, under traffic: `small-containers.js [PATTERN]`. */
import assert from 'node:assert/strict'
import type { Worker } from '../../bench/harness/worker.js'
import { RollingUpdate } from '../helpers/rolling-update.js'
import { until } from '../netns/host.js'
import { Pods, WITHIN_MS } from './pods.js'
import type { SmallOrders } from './small-server.js'
import { Visitors } from './visitors.js'

const [pattern = ''] = process.argv.slice(2)
/** The ids of 20,000 sessions. */
const BATCHES = Array.from({ length: 200 }, (_, batch) => Array.from({ length: 100 }, (_, at) => `idle-${batch}-${at}`))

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
