import { SessionUnavailableError } from '../../base/errors.js'
import { traceWait } from '../../base/trace.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { StoredWrites } from '../../replication/stored-writes.js'
import { ignorable } from './temporary.js'

/**
 * Runs a logout, and returns its receipt. That rejects with a SessionUnavailableError if the logout should be in a `persist` folder
 * and is not, because a restart would then undo it. The session has ended in memory all the same.
 */
export type LogoutCheck = <Receipt extends Promise<SendReceipt> | undefined>(
  logOut: () => Receipt,
) => Receipt | Promise<SendReceipt>

const NOT_STORED =
  'The session has ended, but no disk has stored that, so a restart could undo it. The disk may be full or read-only'

/** The check of a member with storage. If its journal cannot take the logout, any database of the group may. */
export function memberLogoutCheck(writes: StoredWrites): LogoutCheck {
  return logOut => {
    const { result, isStored } = writes.logOut(logOut)
    return result === undefined || isStored === undefined
      ? result
      : unless(result, async () => !(await traceWait('confirmation', isStored())))
  }
}

/** The check of a client. A member whose journal cannot take the logout defers it. */
export const clientLogoutCheck: LogoutCheck = logOut => {
  const receipt = logOut()
  if (receipt === undefined) return receipt
  return unless(receipt, ({ applied, faulty }) => applied === 0 && faulty.some(({ reason }) => reason === 'deferred'))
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
