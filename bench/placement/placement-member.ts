import { type Cluster, createCluster, type RpcChannel } from '../../lib/index.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { createSessions, type SessionShape } from '../harness/sessions.js'
import { serve } from '../harness/worker.js'

/** Orders to a member; it runs with --expose-gc. */
export interface PlacementOrders {
  join(config: MemberConfig): Promise<void>
  /** Returns the ids of the first `keep` sessions. */
  create(config: { readonly shape: SessionShape; readonly keep: number }): Promise<string[]>
  /** Writes to its own sessions, ten at a time. They wait until one other member has applied each. */
  write(config: { readonly ids: readonly string[]; readonly count: number }): Promise<void>
  /** Bytes of heap and of memory outside it, after a full collection. */
  memory(): number
  /** The names of the members that hold a session, the primary first. */
  holders(id: string): string[]
  /** Milliseconds for a request that reads a session, for each of them. */
  read(ids: readonly string[]): Promise<number[]>
  /** Sends a question to another member `count` times. That member answers at once. Returns the milliseconds of each answer. */
  question(config: { readonly name: string; readonly count: number }): Promise<number[]>
}

/** How a member joins. */
export interface MemberConfig {
  readonly name: string
  readonly group: LoopbackGroup
  readonly manager: 'delta' | 'backup'
}

const VALUE_BYTES = 256
const AT_ONCE = 10

let cluster: Cluster | undefined
let rpc: RpcChannel | undefined
let written = 0

serve<PlacementOrders>({
  async join({ name, group, manager }) {
    cluster = await createCluster({ ...loopbackOptions(name, group), sessions: { manager } })
    rpc = cluster.channel.rpc('bench', question => question)
  },
  create: ({ shape, keep }) => createSessions(joined(), shape, keep),
  async write({ ids, count }) {
    const { sessions } = joined()
    const writeNext = (): Promise<unknown> | undefined => {
      const session = sessions.find(ids[written % ids.length] as string)
      if (session === undefined) throw new Error('A session is gone')
      session.set('v', String(written++).padEnd(VALUE_BYTES))
      return sessions.commit(session, { ack: 'applied', copies: 1, ackTimeoutMs: 30_000 })
    }
    for (let done = 0; done < count; done += AT_ONCE) await Promise.all(Array.from({ length: AT_ONCE }, writeNext))
  },
  memory() {
    // Twice: what the first collection finalizes, the second frees.
    global.gc?.()
    global.gc?.()
    const { heapUsed, external } = process.memoryUsage()
    return heapUsed + external
  },
  holders: (id: string) => joined().holders(id),
  async read(ids) {
    const { sessions } = joined()
    return await timed(ids, async id => {
      await sessions.load?.(id)
      if (sessions.find(id)?.get('a0') === undefined) throw new Error('A session is gone')
    })
  },
  async question({ name, count }) {
    const member = joined().members.find(other => other.name === name)
    if (rpc === undefined || member === undefined) throw new Error(`There is no member ${name}`)
    const { id } = member
    return await timed(Array<undefined>(count).fill(undefined), () => rpc?.request('question', { to: [id] }))
  },
})

async function timed<T>(items: readonly T[], work: (item: T) => unknown): Promise<number[]> {
  const times: number[] = []
  for (const item of items) {
    const startedAt = performance.now()
    await work(item)
    times.push(performance.now() - startedAt)
  }
  return times
}

function joined(): Cluster {
  if (cluster === undefined) throw new Error('Not joined')
  return cluster
}
