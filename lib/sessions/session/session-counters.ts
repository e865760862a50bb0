/** The counters of a session manager. */
export class SessionCounters {
  /** Sessions that appeared on this member, including those of other members. */
  created = 0
  /** Sessions that ended by `invalidate`, on any member. */
  invalidated = 0
  /** Sessions that ended because they were unused or reached their `maxLifetime`. */
  expired = 0
  /** Sessions that ended because another one with the same id was kept. */
  replaced = 0
  /** Changes that this member sent: commits, new sessions, new ids and invalidations. */
  committed = 0
  /** Commits without a change. They wrote nothing. */
  unchanged = 0
  /** Commits that were dropped; see the event `discarded`. */
  discarded = 0
  /** Commits that failed with a SessionOvertakenError. */
  overtaken = 0
  /** Attributes for which a merge function was called. */
  merged = 0
  /** Writes that too few members acknowledged in time. */
  shortfalls = 0
  /** Errors thrown by listeners of this manager. */
  listenerErrors = 0
  /** Attribute values that could not be decoded. */
  undecodable = 0
  /** Attribute names with a value larger than `warnAttributeBytes`. */
  largeAttributes = 0
  /** Sessions that lost the values kept on this member only, because more than 100,000 sessions had such values. */
  localDropped = 0
}

/** The requests that did not get a current session, in all middleware and stores of one member. */
export interface RequestOutcomes {
  /** Requests that failed with status 503, by cause. `full` also counts those that went on without their empty session. */
  readonly unavailable: Record<string, number>
  /** Requests that were served with a session that may be out of date. */
  stale: number
}
