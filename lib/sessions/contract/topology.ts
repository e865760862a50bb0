import type { RecordKey } from '../../replication/model/record-key.js'

/** Which members own which sessions. */
export interface Topology {
  /**
   * `replicated`: this member owns every session. `partitioned`: each session has a few owners. `external`: the sessions are
   * stored outside of the members, which only cache them.
   */
  readonly kind: 'replicated' | 'partitioned' | 'external'
  /** The highest value of the option `copies`. Undefined: there is none. */
  readonly copiesMax: number | undefined
  /** Names of the members that own a session with this id, the primary first. */
  owners(id: string): string[]
  /** Undefined: this member does not own the record. It may still have it in its near cache. */
  ownership(key: RecordKey): Ownership | undefined
  /** The name of the member to which the session's clients should go. Undefined: to any. */
  routeOf(id: string): string | undefined
  /** Announces that this member serves requests of clients. */
  serve(): void
  /** Changes this member's share of the sessions. */
  setWeight(weight: number): void
  /** Names of the members that may own sessions, and that this one does not reach. */
  unreached?(): string[]
  /** Undefined if there are no partitions. */
  placement(): PlacementStats | undefined
  /** The weight of the member with this id, or undefined until it has announced it. Not if the kind is `external`. */
  weightOf?(id: string): number | undefined
  /** Whether each partition has an owner that is present and in sync. Not if the kind is `external`. */
  readonly isCovered?: boolean
  /** Only if the kind is `external`. */
  external?(): DatabaseStatus
  /** Only if servers of another product hold the sessions, too. */
  readonly foreign?: {
    status(): ForeignStatus
    /** Asks its servers whether they still have the sessions, so that `status` is up to date. It is costly. */
    check?(): Promise<void>
    /** Whether a record is kept in its protocol. Each member has its own key for such a record. */
    has(key: RecordKey): boolean
    readonly cookie: ForeignCookie
  }
}

/** A server of another product. */
export interface ForeignServer {
  readonly address: string
  readonly isSilent: boolean
  /** Whether it has shown that it runs the same application. */
  readonly hasSessions: boolean
}

/** How a member works with the servers of another product. */
export interface ForeignStatus {
  /** The name of the product. */
  readonly product: string
  /** Where this member listens for them. */
  readonly address: string
  /** Its servers, the oldest first. */
  readonly members: readonly ForeignServer[]
  /** How many sessions are kept in its protocol. */
  readonly sessions: number
  /** Whether new sessions are not kept in its protocol any more. */
  readonly isLeaving: boolean
  /** Messages that could not be read, or came from strangers. */
  readonly dropped: number
  /** Undefined: all is well. */
  readonly problem: string | undefined
}

/** The session cookie of another product. */
export interface ForeignCookie {
  readonly name: string
  readonly path: string
  readonly domain: string | undefined
  /** The id with its route, which is the value of the cookie. Undefined if the other product does not have the session. */
  fullId(id: string): string | undefined
}

/** How a member reaches the store outside of the members. */
export interface DatabaseStatus {
  /** Why some or all sessions cannot be read or written. Undefined: all is well. */
  readonly problem: string | undefined
  /** Sessions with changes that the store has not confirmed. */
  readonly pending: number
  /** Whether the store reports changes, so that reads need no round trip. */
  readonly isTracked: boolean
  /** Set if another group has claimed the default prefix or table, which this member uses too. It still serves. */
  readonly conflict?: string
  /** The name of the store. */
  readonly product: string
}

/** How a member owns a record. */
export interface Ownership {
  /** Whether it is the acting primary. */
  readonly isPrimary: boolean
  /** Whether its copy is complete and up to date. */
  readonly isInSync: boolean
}

/** Where the sessions are stored, as far as this member knows. */
export interface PlacementStats {
  /** Into how many partitions the sessions are divided. */
  readonly partitions: number
  /** Partitions of which this member has a copy. */
  readonly held: number
  /** Partitions of which this member is the primary. */
  readonly led: number
  /** Partitions that have fewer copies than they should. They are being copied, or a server is missing. */
  readonly incomplete: number
  /** Sessions of other members that are cached here because requests used them. */
  readonly cached: number
}
