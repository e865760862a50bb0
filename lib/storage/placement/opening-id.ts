import { hashText } from '../../base/collections/hash64.js'
import { firstIdAt, type MemberId } from '../../channel/membership/member.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { isHexId } from '../../sessions/contract/hex-ids.js'
import { markOf, PARTITION_MARK } from '../../sessions/contract/partition-mark.js'

/** Digits of the time in an id, and of the part that two openings of one process share. */
const TIME_DIGITS = 12
const PROCESS_DIGITS = 16

/**
 * The id under which a process owns a partition. Each time the process opens the partition, it gets a new id, because its
 * writes are numbered from 1 again. The last four digits are the partition, so that every key and token names it.
 */
export function openingId(process: MemberId, partition: number, openedAtMs: number): MemberId {
  return firstIdAt(openedAtMs) + processOf(process) + (PARTITION_MARK + partition).toString(16)
}

/**
 * The times of a process's openings. Two openings of one partition never have the same time, also if one is a member's copy
 * and the other numbers its writes in the near cache. Otherwise a new record could get the key of another one.
 */
export class OpeningTimes {
  readonly #last = new Map<number, number>()

  next(partition: number, nowMs: number): number {
    const time = Math.max((this.#last.get(partition) ?? 0) + 1, Math.floor(nowMs))
    this.#last.set(partition, time)
    return time
  }
}

/** Whether a process made this id for one of its openings. */
export function isOpeningOf(process: MemberId, origin: MemberId): boolean {
  return processOf(origin) === processOf(process)
}

/** The part of an id that a process shares with all its openings. */
export function processOf(id: MemberId): string {
  return id.slice(TIME_DIGITS, TIME_DIGITS + PROCESS_DIGITS)
}

/** The partition in which a record was created and stays, or in which an origin writes. */
export function partitionOfKey(keyOrOrigin: RecordKey | MemberId): number {
  return markOf(keyOrOrigin) & ~PARTITION_MARK
}

/** The partition of a session id, or of any other string that decides where a record is stored. */
export function partitionOf(text: string, partitions: number): number {
  return (hashText(text, 0) >>> 0) % partitions
}

const LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const ENDS = LETTERS.length ** 3
/** How many hex digits it takes to number all endings. */
const HEX_END = 5

/**
 * An id like this one that is in one of the wanted partitions, or the id itself if there is none. Only the last
 * letters of the id change, because one new random id costs more time than hundreds of such changes.
 */
export function idWithin(id: string, wanted: ReadonlySet<number>, partitions: number): string {
  if (wanted.size === 0 || wanted.has(partitionOf(id, partitions))) return id
  const isHex = isHexId(id)
  const start = id.slice(0, isHex ? -HEX_END : -3)
  const first = hashText(id, 0) >>> 0
  for (let n = 0; n < ENDS; n++) {
    const end = (first + n) % ENDS
    const near = isHex
      ? start + end.toString(16).toUpperCase().padStart(HEX_END, '0')
      : `${start}${LETTERS[end >> 12]}${LETTERS[(end >> 6) & 63]}${LETTERS[end & 63]}`
    if (wanted.has(partitionOf(near, partitions))) return near
  }
  return id
}
