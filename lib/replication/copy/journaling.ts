import { OnDisk } from '../messages/messages.js'
import type { Delta } from '../model/delta.js'
import { REVOKED } from '../model/record-store.js'
import type { LocalCopy } from './local-copy.js'

/** Appends a delta to this process's journal, if it has one. Returns false for a logout that a restart could undo, because that failed. */
export function journalDelta(copy: LocalCopy, { kind, writes }: Delta, encoded: readonly Uint8Array[]): boolean {
  if (copy.journal === undefined) return true
  const isRevocation = writes.has(REVOKED)
  const isLogout = kind === 'invalidate' || isRevocation || copy.logout !== undefined
  if (!copy.journal(encoded, isLogout)) return !isLogout || copy.onDisk < (isRevocation ? OnDisk.earlier : OnDisk.any)
  copy.onDisk = OnDisk.any
  return true
}
