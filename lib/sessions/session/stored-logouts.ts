import { SessionUnavailableError } from '../../base/errors.js'
import { traceWait } from '../../base/trace.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { LogoutDisks, StoredWrites } from '../../replication/stored-writes.js'
import { ignorable } from './temporary.js'

/**
 * Runs a logout, and returns its receipt. That rejects with a SessionUnavailableError if the logout should be on a disk and is not,
 * because a restart would then undo it. The session has ended in memory all the same.
 *
 * `session` is undefined for a revocation, which all members store. `isLogout`: the end is certain to be a logout, and not a login.
 */
export type LogoutCheck = <Receipt extends Promise<SendReceipt> | undefined>(
  logOut: () => Receipt,
  session?: { readonly id: string; readonly isLogout: boolean },
) => Receipt | Promise<SendReceipt>

const NOT_STORED =
  'The session has ended, but no disk has stored that, so a restart could undo it. The disk may be full, read-only or slow'

/** The check of a member. Unless its journal has the logout, any database of the group may. `ownersOf`: names for a session's id. */
export function memberLogoutCheck(writes: StoredWrites, ownersOf: (id: string) => readonly string[]): LogoutCheck {
  return (logOut, session) => {
    const disks = (): LogoutDisks => ({
      owners: session && ownersOf(session.id),
      awaitsEach: session?.isLogout !== false,
    })
    const { result, isStored } = writes.logOut(logOut, disks)
    return result === undefined || isStored === undefined
      ? result
      : unless(result, async receipt => !(await traceWait('confirmation', isStored(receipt))))
  }
}

/** Extends a check for a client. A member whose journal cannot take the logout defers it. */
export function clientLogoutCheck(check: LogoutCheck): LogoutCheck {
  return (logOut, session) => {
    const receipt = check(logOut, session)
    if (receipt === undefined) return receipt
    return unless(receipt, ({ applied, faulty }) => applied === 0 && faulty.some(({ reason }) => reason === 'deferred'))
  }
}

function unless(
  pending: Promise<SendReceipt>,
  isUnstored: (receipt: SendReceipt) => boolean | Promise<boolean>,
): Promise<SendReceipt> {
  return ignorable(
    pending.then(async receipt => {
      if (await isUnstored(receipt)) throw new SessionUnavailableError(NOT_STORED)
      return receipt
    }),
  )
}
