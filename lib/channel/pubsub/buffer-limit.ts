import { processWide } from '../../base/library-copies.js'
import { memoryOfProcess } from '../../base/runtime/node-runtime.js'
import type { Runtime } from '../../base/runtime/runtime.js'

/** How much one name keeps for members that are behind. */
export const BACKLOG_BYTES: number = 32 * 2 ** 20
/** A publisher has no room while so much is unconfirmed. It is several windows, so that the connections stay busy. */
const UNCONFIRMED_BYTES = 4 * 2 ** 20

/** The published messages of one name. */
export interface LimitedBuffer {
  readonly bytes: number
  /** Drops its oldest messages while `isNeeded` returns true. `isSafe`: only those that nobody is waiting for. */
  shed(isNeeded: () => boolean, isSafe: boolean): void
}

/** The limit that all pub/sub buffers of a process share. */
export class BufferLimit {
  readonly maxBytes: number
  readonly buffers: Set<LimitedBuffer> = new Set()
  /** The size of all `buffers`. They update it themselves. */
  keptBytes = 0
  /** The size of the received messages that wait for others; see `CausalOrder`. */
  waitingBytes = 0

  /** An eighth of the memory, but enough for one name. */
  constructor(memory: Runtime['memoryLimits']) {
    this.maxBytes = Math.max(
      BACKLOG_BYTES,
      Math.min(memory?.processBytes ?? Infinity, memory?.heapBytes ?? Infinity) / 8,
    )
  }

  /** How much of one buffer may be unconfirmed. All together take half of the limit, so they never have to be dropped. */
  get unconfirmedBytesMax(): number {
    return Math.min(UNCONFIRMED_BYTES, this.maxBytes / 2 / this.buffers.size)
  }

  get mayWait(): boolean {
    return this.waitingBytes <= this.maxBytes / 4
  }

  /** Call after a buffer has grown. The largest buffers shrink first. */
  enforce(): void {
    const exceeds = (bytes: number) => (): boolean => this.keptBytes + this.waitingBytes > bytes
    if (this.keptBytes + this.waitingBytes <= this.maxBytes) return
    const largestFirst = [...this.buffers].sort((a, b) => b.bytes - a.bytes)
    // More than is needed, so that the next message does not sort again.
    for (const buffer of largestFirst) buffer.shed(exceeds(0.9 * this.maxBytes), true)
    for (const buffer of largestFirst) buffer.shed(exceeds(this.maxBytes), false)
  }
}

/** The limit for all members of this process that are not simulated. */
export function bufferLimitOfProcess(): BufferLimit {
  return processWide('pubsub-buffers', () => new BufferLimit(memoryOfProcess()))
}
