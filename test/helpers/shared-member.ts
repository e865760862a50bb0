import { type LoopbackGroup, loopbackOptions } from '../../bench/harness/loopback.js'
import { serve } from '../../bench/harness/worker.js'
import { type Cluster, compress, createCluster, dispatch, tcpFailureDetector } from '../../lib/index.js'
import { startDeployer } from '../../lib/state/deploy/index.js'
import { KeyvTribeline } from '../../lib/state/keyv.js'
import { RateLimitStore } from '../../lib/state/rate-limit.js'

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
  read(nothing: null): Promise<Readonly<Record<'sizes' | 'cached' | 'hits' | 'leads' | 'sessions', unknown>>>
}

const PATIENT = { copies: 'all', timeoutMs: 60_000 } as const
const sizes: number[] = []
let cluster: Cluster
let cache: KeyvTribeline
let limit: RateLimitStore

serve<SharedMember>({
  async start({ name, group, folder, publicKeys, windowMs }) {
    const interceptors = [dispatch(), tcpFailureDetector(), compress({ minBytes: 100 })]
    cluster = await createCluster({ ...loopbackOptions(name, group), interceptors, secret: group.group.repeat(2) })
    cluster.channel.on('message', value => sizes.push((value as Buffer).length))
    cluster.leader('jobs', { quorum: 2 })
    cache = new KeyvTribeline({ cluster, ...PATIENT })
    limit = new RateLimitStore({ cluster })
    limit.init({ windowMs })
    await startDeployer({
      cluster,
      publicKeys,
      deployDir: `${folder}/${name}`,
      watchDir: `${folder}/${name}-watch`,
      intervalMs: 50,
    })
    await cache.get('page')
  },
  async write(bytes) {
    const { sessions, channel, name } = cluster
    const sent = channel.send(Buffer.alloc(bytes), { ack: 'applied', ...PATIENT })
    const session = sessions.create({ deferred: true }).set('text', 'a'.repeat(1_000))
    const written = await sessions.commit(session, { copies: 'all', ackTimeoutMs: PATIENT.timeoutMs })
    await Promise.all([cache.set('page', name, 600_000), limit.increment('ann')])
    return [(await sent).outcome, written?.outcome]
  },
  read: async () => ({
    sizes,
    cached: await cache.get('page'),
    hits: (await limit.get('ann'))?.totalHits,
    leads: cluster.leader('jobs').isLeader,
    sessions: cluster.sessions.size,
  }),
})
