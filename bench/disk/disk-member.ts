import { setTimeout as delay } from 'node:timers/promises'
import { type Cluster, createCluster } from '../../lib/index.js'
import { diskStorage } from '../../lib/storage/disk/index.js'
import { LoopWatch, type LoopWatched } from '../harness/loop-watch.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { attributesOf, createSessions, type SessionShape } from '../harness/sessions.js'
import { serve } from '../harness/worker.js'

/** Orders to a member that may keep its sessions on disk. It runs with --expose-gc. */
export interface DiskOrders {
  join(config: DiskConfig): Promise<void>
  /** Creates sessions, and waits until they are on disk. Returns the ids of some of them. */
  fill(shape: SessionShape): Promise<string[]>
  /** Writes so many new values per second, and watches the event loop meanwhile. */
  write(config: WriteConfig): Promise<LoopWatched & { written: number }>
  /** Milliseconds until each of these sessions was there. */
  read(ids: readonly string[]): Promise<number[]>
  /** Bytes of the heap after a full collection, and all bytes of the process. */
  memory(): { heap: number; resident: number }
}

/** How a member keeps its sessions. */
export interface DiskConfig {
  readonly group: LoopbackGroup
  /** The folder. Undefined: the sessions are in memory only. */
  readonly path: string | undefined
  readonly memoryMaxBytes?: number
}

/** A steady load. */
export interface WriteConfig {
  readonly bytes: number
  readonly perSecond: number
  readonly forMs: number
}

/** Sessions that are created before this member waits for the disk. */
const BATCH = 10_000
/** How many of each batch are named in the answer. */
const NAMED = 10
const SESSIONS = 1_000

let cluster: Cluster | undefined

serve<DiskOrders>({
  async join({ group, path, memoryMaxBytes = 0 }) {
    const sessions = path === undefined ? {} : { storage: diskStorage({ path, memoryMaxBytes }) }
    cluster = await createCluster({ ...loopbackOptions('keeper', group), sessions })
  },
  async fill(shape) {
    const { sessions } = joined()
    const ids: string[] = []
    for (let left = shape.sessions; left > 0; left -= BATCH) {
      ids.push(...(await createSessions(joined(), { ...shape, sessions: Math.min(left, BATCH) }, NAMED)))
      const last = sessions.create({ deferred: true, attributes: [['last', true]] })
      await sessions.commit(last, { ack: 'stored' })
    }
    return ids
  },
  async write({ bytes, perSecond, forMs }) {
    const { sessions } = joined()
    const shape = { sessions: SESSIONS, bytes, attributes: 1 }
    const ids = await createSessions(joined(), shape, SESSIONS)
    const values = Array.from({ length: 16 }, () => attributesOf(shape)[0]?.[1])
    const watch = new LoopWatch()
    await delay(1_000)
    watch.look()
    const startedAt = performance.now()
    let written = 0
    for (let ms = 0; ms < forMs; ms = performance.now() - startedAt) {
      for (; written < (ms * perSecond) / 1_000; written++) {
        const session = sessions.find(ids[written % SESSIONS] ?? '')
        if (session !== undefined) sessions.commit(session.set('a0', values[written % 16]), { ack: 'none' })
      }
      await delay(1)
    }
    return { ...watch.look(), written }
  },
  async read(ids) {
    const { sessions } = joined()
    const waits: number[] = []
    for (const id of ids) {
      const startedAt = performance.now()
      await sessions.load?.(id)
      if (typeof sessions.find(id)?.get('a0') !== 'string') throw new Error(`Session ${id} is not here`)
      waits.push(performance.now() - startedAt)
    }
    return waits
  },
  memory() {
    global.gc?.()
    const { heapUsed, rss } = process.memoryUsage()
    return { heap: heapUsed, resident: rss }
  },
})

function joined(): Cluster {
  if (cluster === undefined) throw new Error('Not joined')
  return cluster
}
