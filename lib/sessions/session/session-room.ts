import { SessionUnavailableError } from '../../base/errors.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'

/** Decides whether a new session may begin. */
export interface SessionRoom {
  /** Whether the owners of a session with this id have room for it, as far as this member knows. */
  hasRoom(id: string): boolean
  /** Call it before a new session is stored. Throws a SessionUnavailableError if there is no room, and none can be made. */
  claim(id: string, writes: AttributeWrites): void
}

/** Whether {@link SessionRoom.claim} has thrown this. */
export function isNoRoom(error: unknown): boolean {
  return error instanceof SessionUnavailableError && error.reason === 'full'
}
