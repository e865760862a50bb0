import { setTimeout as delay } from 'node:timers/promises'
import type { ClusterOptions } from '../../lib/index.js'
import { loopbackGroup } from '../harness/loopback.js'
import { cpuMsOf, sharedNow, Worker } from '../harness/worker.js'
import type { MembershipOrders } from '../membership/membership-member.js'

/** Milliseconds between two checks whether every member sees all others. */
const LOOK_MS = 50
const MET_WITHIN_MS = 60_000
/** Wait after the start, because members compile code and hear all others for some seconds. */
const SETTLE_MS = 8_000

/** What a group of real processes needs to find each other, and then while nothing happens. */
export interface IdleGroup {
  /** From the start of all members at once until each of them is ready and sees all others. */
  readonly metMs: number
  /** Of all members together, in per cent of one core. */
  readonly cpuPercent: number
}

/** Starts so many members on this host at once, and watches them for `windowMs`. */
export async function idleGroup(nodes: number, windowMs: number, options: Partial<ClusterOptions>): Promise<IdleGroup> {
  const group = loopbackGroup(nodes)
  const workers = Array.from({ length: nodes }, () => new Worker<MembershipOrders>('membership/membership-member.js'))
  try {
    await Promise.all(workers.map(worker => worker.loaded))
    const startedAt = sharedNow()
    await Promise.all(
      workers.map(async (worker, index) => {
        await worker.ask('join', { name: `member${index}`, group, options })
        while ((await worker.ask('members', undefined)).length < nodes - 1) {
          if (sharedNow() - startedAt > MET_WITHIN_MS) throw new Error(`Not all of ${nodes} members see each other`)
          await delay(LOOK_MS)
        }
      }),
    )
    const metMs = sharedNow() - startedAt
    await delay(SETTLE_MS)
    const from = sharedNow()
    const before = await cpuMsOf(workers)
    await delay(windowMs)
    const used = (await cpuMsOf(workers)) - before
    return { metMs, cpuPercent: (100 * used) / (sharedNow() - from) }
  } finally {
    await Promise.all(workers.map(worker => worker.stop()))
  }
}
