/** Current sizes and counters of the replication on this member. */
export interface ReplicaStats extends ReplicaCounters {
  /** Records that have not expired. */
  readonly records: number
  /** Records that are kept as objects, including expired ones. */
  readonly unpacked: number
  /** Memory outside the heap for all other records, in bytes. */
  readonly packedBytes: number
  /** Invalidations that are remembered. */
  readonly tombstones: number
  /** Expired records that are kept because a member can still object. */
  readonly expiredKept: number
  /** Memory of the recent deltas, which are kept for members that missed some, in bytes. */
  readonly ringBytes: number
  /** Records that are being fetched. */
  readonly fetching: number
  /** Requests before an expiry that wait for responses. */
  readonly checking: number
  /** Accesses that are not announced yet. */
  readonly touchesPending: number
  /** Whether a state comparison is running. */
  readonly reconciling: boolean
  /** How often a request waited for a write that its client had seen on another member. */
  readonly catchUpWaits: number
  /** How often such a wait failed: time was up, no other member was present, or too many requests were waiting. */
  readonly catchUpTimeouts: number
  /** Milliseconds that requests waited after pauses of the process, in total. */
  readonly fencedMs: number
  /** How often such a wait ended at `stallFenceTimeoutMs`, before this copy had caught up. */
  readonly fenceTimeouts: number
}

/** Events on this member since the replica was made. Counters only grow. */
export class ReplicaCounters {
  /** Deltas that changed a record, including this member's own. Invalidations are not counted. */
  applied = 0
  /** Deltas that had been applied before. */
  duplicates = 0
  /** Deltas that build on a missing delta. The whole record is fetched instead. */
  deferred = 0
  /** Deltas, records and accesses that were refused because their stamp was more than 10 s ahead of the group's time. */
  rejectedAhead = 0
  /** How often `seenRangesMax` was reached, so that a state comparison had to repair the rest. */
  withoutRoom = 0
  /** Whole records that were fetched. */
  fetches = 0
  /** Whole records that were not fetched because `fetchesMax` others were under way. Digests bring them later. */
  fetchesRefused = 0
  /** Requests for deltas that a digest showed to be missing. */
  pulls = 0
  /** Responses that a requested delta is no longer kept. A state comparison follows. */
  notKept = 0
  /** State comparisons that began, to join or to repair. */
  reconciles = 0
  /** State comparisons that continued an interrupted one. */
  reconcilesResumed = 0
  /** State comparisons that were given up because the other member was busy, left, or did not respond. */
  reconcilesAbandoned = 0
  /** Records that were removed because another member had seen their creation and did not hold them. */
  removedByAbsence = 0
  /** Records that were removed here for good while others still used them. This member removed them everywhere. */
  removalsUpheld = 0
  /**
   * How often another member had seen the same deltas and held other records. A state comparison repairs it. It means a
   * bug in this library, or a network partition longer than `retireOriginAfterMs`. With more than `originsMax` origins, one longer
   * than `forgetMemberAfterMs` is enough.
   */
  divergences = 0
  /**
   * Records of a state comparison whose hash did not match their content. It means a bug or an incompatible version.
   * One hash in 64 is checked, and all of them after the first wrong one.
   */
  hashesWrong = 0
  /** Expiries that this member issued. */
  expired = 0
  /** Objections to an expiry that this member issued. */
  renewed = 0
  /** Expired records that a later access showed again. */
  revived = 0
  /** Requests to the other members before an expiry. One request names up to 500 records. */
  checks = 0
  /** Accesses that were announced to the other members. */
  touchesSent = 0
  /** Invalidations and expired records that were forgotten because all members knew of them. */
  tombstonesCollected = 0
  /** Invalidations and expired records that were forgotten early because of `tombstonesMax`. */
  tombstonesOverflowed = 0
  /** The expired records among them, which were removed for good. */
  expiriesOverflowed = 0
  /** How often this process stalled for longer than `stallFenceMs`. */
  stalls = 0
  /** 1 if no member was present at the start to transfer the state, else 0. */
  startedAlone = 0
  /** How often the queue to a member overflowed and the lost deltas were sent again. */
  refills = 0
  /** Origins that this member closed because their processes had ended. */
  originsClosed = 0
  /** Origins that were closed early because of `originsMax`. */
  originsOverflowed = 0
  /** Origins that were closed because another member had closed them. */
  originsClosedAsOthers = 0
  /**
   * How often this member had to write under a new origin because its own was closed. This happens if its clock is
   * behind, or after a long absence.
   */
  originsRenewed = 0
}
