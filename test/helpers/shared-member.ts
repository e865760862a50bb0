import { setTimeout as delay } from 'node:timers/promises'
import { type Cluster, compress, createCluster, dispatch, tcpFailureDetector } from 'tribeline'
import { startDeployer } from 'tribeline/deploy'
import { readyAnswer } from 'tribeline/http'
import { KeyvTribeline } from 'tribeline/keyv'
import { RateLimitStore } from 'tribeline/rate-limit'
import { type LoopbackGroup, loopbackOptions } from '../../bench/harness/loopback.js'
import { serve } from '../../bench/harness/worker.js'

/** A process that uses everything an application can build on. */
export interface SharedMember {
  start(config: {
    name: string
    group: LoopbackGroup
    folder: string
    publicKeys: string[]
    windowMs: number
  }): Promise<void>
  /** Sends a message of this size, and meanwhile writes a session, a cache entry and a hit. Returns the outcomes. */
  write(bytes: number): Promise<(string | undefined)[]>
  /** Counts one hit for each of so many new keys. */
  flood(keys: number): Promise<void>
  /** Makes exact hits until `stop`, and then drains. Returns how many were counted and how many failed. */
  serve(nothing: null): Promise<[counted: number, failed: number]>
  stop(nothing: null): void
  /** The sum of the exact hits. */
  counted(nothing: null): Promise<number>
  read(nothing: null): Promise<Readonly<Record<'sizes' | 'cached' | 'hits' | 'leads' | 'sessions', unknown>>>
}

const PATIENT = { copies: 'all', timeoutMs: 60_000 } as const
const sizes: number[] = []
let cluster: Cluster
let cache: KeyvTribeline
let limit: RateLimitStore
let exact: RateLimitStore
let isStopping = false

serve<SharedMember>({
  async start({ name, group, folder, publicKeys, windowMs }) {
    const interceptors = [dispatch(), tcpFailureDetector(), compress({ minBytes: 100 })]
    cluster = await createCluster({ ...loopbackOptions(name, group), interceptors, secret: group.group.repeat(2) })
    cluster.channel.on('message', value => sizes.push((value as Buffer).length))
    cluster.leader('jobs', { quorum: 2 })
    cache = new KeyvTribeline({ cluster, ...PATIENT })
    limit = new RateLimitStore({ cluster, exact: false })
    exact = new RateLimitStore({ cluster, prefix: 'exact' })
    for (const store of [limit, exact]) store.init({ windowMs })
    await startDeployer({
      cluster,
      publicKeys,
      deployDir: `${folder}/${name}`,
      watchDir: `${folder}/${name}-watch`,
      intervalMs: 50,
    })
    while (readyAnswer(cluster).status !== 200) await delay(5)
  },
  async write(bytes) {
    const { sessions, channel, name } = cluster
    const sent = channel.send(Buffer.alloc(bytes), { ack: 'applied', ...PATIENT })
    const session = sessions.create({ deferred: true }).set('text', 'a'.repeat(1_000))
    const written = await sessions.commit(session, { copies: 'all', ackTimeoutMs: PATIENT.timeoutMs })
    await Promise.all([cache.set('page', name, 600_000), limit.increment('ann')])
    return [(await sent).outcome, written?.outcome]
  },
  async flood(keys) {
    for (let key = 1; key <= keys; key++) {
      await limit.increment(`10.${key}`)
      if (key % 500 === 0) await new Promise(setImmediate)
    }
  },
  async serve() {
    const outcomes: [number, number] = [0, 0]
    while (!isStopping)
      await exact
        .increment(`key${outcomes[0] % 10}`)
        .then(
          () => outcomes[0]++,
          () => outcomes[1]++,
        )
        .then(() => delay(2))
    await cluster.drain({ graceMs: 0 })
    return outcomes
  },
  stop: () => void (isStopping = true),
  async counted() {
    const counts = await Promise.all(Array.from({ length: 10 }, (_, key) => exact.get(`key${key}`)))
    return counts.reduce((sum, count) => sum + (count?.totalHits ?? 0), 0)
  },
  read: async () => ({
    sizes,
    cached: await cache.get('page'),
    hits: (await limit.get('ann'))?.totalHits,
    leads: cluster.leader('jobs').isLeader,
    sessions: cluster.sessions.size,
  }),
})
