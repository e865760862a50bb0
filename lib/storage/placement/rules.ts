/** Rules that make placement correct. Tests switch one off, to see that something notices. */
export class PlacementRules {
  /** Each opening of a partition writes under an id of its own. */
  readonly ownId: boolean = true
  /** A member promises to keep a partition only if it should own it, and is not closing it itself. */
  readonly promise: boolean = true
  /** While a member asks for promises, it serves no request and acknowledges no write. */
  readonly silent: boolean = true
  /** An incomplete copy is closed like a complete one, because its acknowledgements counted. */
  readonly joiners: boolean = true
  /** Members that are unreachable, leave or have just ended raise the number of promises needed. */
  readonly known: boolean = true
  /** A member writes to a record that its copy lacks through the near cache. */
  readonly guest: boolean = true
  /** An owner that lacks a write that the client has seen does not respond. */
  readonly seen: boolean = true
  /** "There is no such record" needs all known owners, and as many as there can be. */
  readonly all: boolean = true
  /** "There is no such record" is not said while a member that may own it is unreachable. */
  readonly doubt: boolean = true
  /** Members pass on what others have announced. */
  readonly forward: boolean = true
}

/** All rules on, as they must be outside tests. */
export const ALL_PLACEMENT_RULES: PlacementRules = new PlacementRules()
