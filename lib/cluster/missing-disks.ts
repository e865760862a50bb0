import type { Replica } from '../replication/replica.js'
import { listed } from './startup-problems.js'

/** The error message for an unknown session id, while a disk that may have it is awaited. Undefined: none is. */
export function missingDiskMessage(replica: Pick<Replica, 'kept' | 'readiness'>): string | undefined {
  const disk = awaitedDisk(replica)
  return disk && `The session is unknown here, but may be on ${disk}. Unknown ids fail for up to a minute after startup`
}

function awaitedDisk({ kept: { awaited }, readiness }: Pick<Replica, 'kept' | 'readiness'>): string | undefined {
  if (!awaited.isInDoubt)
    return readiness.awaited.has('disks of peers') ? 'a disk that another member awaits' : undefined
  if (awaited.hasLostOwnDisk) return "another member's disk, because this member's own was damaged"
  if (awaited.lacksOwnDisk) return "this member's own disk, whose folder is locked or cannot be read"
  const { missing } = awaited
  return missing.length > 0 ? `the missing disk of ${listed(missing)}` : 'a disk that is back, but not yet copied'
}
