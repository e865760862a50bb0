import { processWide } from '../../base/library-copies.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import type { Session } from './session.js'

/** Decides whether a new session may begin. */
export interface SessionRoom {
  /** Whether the owners of a session with this id have room for it, as far as this member knows. */
  hasRoom(id: string): boolean
  /** Call it before a new session is stored. Throws a SessionUnavailableError if there is no room, and none can be made. */
  claim(id: string, writes: AttributeWrites): void
}

/** The message of the error that {@link SessionRoom.claim} throws. */
export const NO_ROOM = 'There is no room for a new session'

/** Whether {@link SessionRoom.claim} has thrown this. */
export function isNoRoom(error: unknown): boolean {
  return error instanceof Error && error.message === NO_ROOM
}

const successors = processWide('successors', () => new WeakSet<Session>())

/** Marks a new session that takes the place of a stored one, as after `regenerate`. It needs no further room. */
export function markSuccessor(session: Session): void {
  successors.add(session)
}

/** See {@link markSuccessor}. */
export function isSuccessor(session: Session): boolean {
  return successors.has(session)
}
