import { hashText, hexWord } from '../../base/collections/hash64.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Dot } from '../../replication/model/stamp.js'

const TIME_DIGITS = 12
const WRITER_DIGITS = 16
const ID_DIGITS = 12
/** The last digits of the ids under which partitioned records are written. So `CompositeStore` knows that the write is one of those. */
const PARTITIONED = 'ffff'

/** The part of a member's id that names it as the writer of a session. */
export function writerIn(member: MemberId): string {
  return member.slice(TIME_DIGITS, TIME_DIGITS + WRITER_DIGITS)
}

/**
 * The origin of writes to one session. It names the writer and the session, because a client may also know of writes to sessions
 * that it had before.
 */
export function originOf(writer: string, id: string): MemberId {
  return writer + digestOf(id) + PARTITIONED
}

/** The member that made a write. */
export function writerOf({ origin }: Dot): string {
  return origin.slice(0, WRITER_DIGITS)
}

/** Whether a write was made to the session with this id. */
export function isWriteTo({ origin }: Dot, id: string): boolean {
  return origin.startsWith(digestOf(id), WRITER_DIGITS)
}

/** The {@link digestOf} the id to which a write was made. */
export function sessionOf({ origin }: Dot): string {
  return origin.slice(WRITER_DIGITS, WRITER_DIGITS + ID_DIGITS)
}

/** Names a session in its writes. */
export function digestOf(id: string): string {
  return (hexWord(hashText(id, 1)) + hexWord(hashText(id, 2))).slice(0, ID_DIGITS)
}
