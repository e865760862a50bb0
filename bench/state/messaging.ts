import type { Row } from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import type { RedisProcess } from '../harness/redis-process.js'
import { cpuMsOf, Worker } from '../harness/worker.js'
import type { MessagingOrders, Use } from './messaging-member.js'

const NODES = 3

/** The CPU for each delivered message, while three processes all do the same. With `redis`, they use that. */
export async function costOf(use: Use, redis: RedisProcess | undefined, count: number): Promise<Row[]> {
  const members = Array.from({ length: NODES }, () => new Worker<MessagingOrders>('state/messaging-member.js'))
  const all = redis ? [...members, redis] : members
  const group = loopbackGroup(NODES)
  const results = NODES
  const measure = async (rounds: number, together: number): Promise<Row> => {
    const before = await cpuMsOf(all)
    await Promise.all(members.map(one => one.ask('run', { rounds, together, results })))
    const cpuUs = (((await cpuMsOf(all)) - before) * 1_000) / (rounds * together * NODES * results)
    return { labels: { kind: redis ? `${use}, Redis` : use, together }, values: { cpuUs } }
  }
  try {
    await Promise.all(
      members.map((one, at) => one.ask('open', { use, name: `node${at}`, group, redisPort: redis?.port })),
    )
    // The first calls run before the code is compiled.
    await measure(count / 2, 4)
    return [await measure(count, 1), await measure(count / 10, 32)]
  } finally {
    await Promise.all(members.map(one => one.stop()))
  }
}
