/** Rules that make placement correct. Tests switch one off, to see that something notices. */
export interface PlacementRules {
  /** Each opening of a partition writes under an id of its own. */
  readonly ownId: boolean
  /** Who promises to keep a partition should hold it, and does not close it itself. */
  readonly promise: boolean
  /** While a member asks for promises, it answers no request and acknowledges no write. */
  readonly silent: boolean
  /** An incomplete copy is closed like a complete one, because its acknowledgements counted. */
  readonly joiners: boolean
  /** Members that are out of sight, leave or have just ended raise the number of promises needed. */
  readonly known: boolean
  /** A member writes to a record that its copy lacks as one without a copy would. */
  readonly guest: boolean
  /** A holder that lacks a write that the client has seen does not answer. */
  readonly seen: boolean
  /** "There is no such record" needs all known holders, and as many as there can be. */
  readonly all: boolean
  /** "There is no such record" is not said while a member that may hold it is out of sight. */
  readonly doubt: boolean
  /** Members pass on what others have announced. */
  readonly forward: boolean
}

/** All rules on, as they must be outside tests. */
export const ALL_PLACEMENT_RULES: PlacementRules = {
  ownId: true,
  promise: true,
  silent: true,
  joiners: true,
  known: true,
  guest: true,
  seen: true,
  all: true,
  doubt: true,
  forward: true,
}
