import type { Clock } from '../base/runtime/runtime.js'
import { sleep } from '../base/runtime/time-limit.js'
import type { Channel } from '../channel/channel.js'
import { AWAITED_MS } from '../replication/repair/awaited-disks.js'
import type { Replica } from '../replication/replica.js'

const POLL_MS = 500
const RESPONSE_MS = 1_000

/**
 * A member that gets its sessions from one that awaits disks lacks the same ones, so it awaits them too. The returned function
 * asks the others, and continues to ask while one of them waits. It resolves after the first responses.
 */
export function shareDiskWait(
  clock: Clock,
  channel: Pick<Channel, 'rpc'>,
  { kept, readiness }: Pick<Replica, 'kept' | 'readiness'>,
): () => Promise<void> {
  const rpc = channel.rpc('~awaited-disks', () => kept.awaited.isInDoubt)
  return async function ask(untilMs: number = clock.monotonic() + AWAITED_MS): Promise<void> {
    // It rejects if this member has left.
    const result = await rpc.request('awaits', { timeoutMs: RESPONSE_MS }).catch(() => undefined)
    if (clock.monotonic() < untilMs && result?.replies.some(({ value }) => value === true) === true) {
      readiness.awaited.add('disks of peers')
      void sleep(clock, POLL_MS).then(() => ask(untilMs))
    } else readiness.awaited.delete('disks of peers')
  }
}
