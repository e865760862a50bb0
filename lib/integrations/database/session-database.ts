import type { Clock } from '../../base/runtime/runtime.js'
import type { WarningCode } from '../../base/warnings.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import type { Page, PrincipalCount, ScanQuery, SessionSummary } from '../../sessions/contract/session-index.js'
import type { FormerSession } from './former-session.js'

/** How long a response may take, unless the application has set a timeout. A pooler that pauses for some seconds is no outage. */
export const TIMEOUT_MS = 5_000

/** A session that exists. */
export interface Found {
  readonly kind: 'found'
  /** A whole number that rises with every change. */
  readonly version: string
  /** How long the session lives without an access. Negative: for ever. */
  readonly ttlMs: number
  /** The last writers as `NAME:NUMBER`, with spaces between them. The number is that of the writer's last write. */
  readonly writers: string
  /** What others have changed since the version that the caller knows. If `isComplete`, all attributes. */
  readonly fields: AttributeWrites
  readonly isComplete: boolean
}

/** What a database says about a session. It remembers for 30 seconds that one has ended or got a new id. */
export type Reply =
  | Found
  | { readonly kind: 'moved'; readonly to: string }
  | { readonly kind: 'ended'; readonly why: string }
  | { readonly kind: 'none' }

/** Follows the reason of an end if another session continues the one that has ended. */
export const CONTINUED_MARK = '+'

/** This member's copy of a session, own writes included. */
export interface SessionCopy {
  readonly id: string
  readonly attributes: ReadonlyMap<string, Uint8Array>
  /** The principal that the database has. */
  readonly storedPrincipal: Uint8Array | undefined
  /** How long it may be idle. Undefined: for ever. */
  readonly intervalMs: number | undefined
  /** When the database ends it if nobody accesses it, on the monotonic clock. */
  readonly expiresAtMs: number
}

/** Writes to one session. The database stores all of them or none. If they come a second time, they change nothing. */
export interface SessionChange {
  readonly id: string
  /** The id that the session gets. */
  readonly newId: string | undefined
  /** `new`: the session may be missing. `first`: it is taken over from another library, and written only if it is missing. */
  readonly mode: 'new' | 'first' | ''
  /** The version that this member has. Empty: it needs all attributes. */
  readonly known: string
  /** The number of this member's last write. */
  readonly seq: number
  readonly writes: AttributeWrites
  /** `VERSION:TIME`: which version the writer of an attribute had seen, and when it wrote. */
  originOf(name: string): string
  readonly copy: SessionCopy
}

/** How many servers must have a write, and how long it waits for them. */
export interface CopiesWanted {
  readonly wanted: number
  readonly timeoutMs: number
}

/** The reply to a write, and later the number of servers that have it. Without that number, one has it. */
export type Written = readonly [reply: Reply, copies?: Promise<number> | undefined]

/** Another group has claimed the default prefix or table. */
export interface OtherClaim {
  readonly group: string
  /** The option that chooses another place, and its default. */
  readonly option: string
  readonly value: string
  /** What an operator runs to give the place to this group. */
  readonly command: string
}

/** A database that stores the sessions. All methods reject with a DatabaseUnavailableError or a DatabaseRefusedError. */
export interface SessionDatabase {
  /** Its name for people. */
  readonly product: string
  readonly warning: WarningCode
  /** Resolves when it is usable, or after a limited time. Rejects if it cannot become usable with these options. */
  readonly ready: Promise<void>
  /** Whether a write can be sent. */
  readonly isOpen: boolean
  /** Why some or all sessions cannot be read or written. */
  readonly problem: string | undefined
  /** Changes whenever notices may have been missed. 0: the database sends none. */
  readonly epoch: number
  /** How long a copy is shown without asking again. A notice can always be lost. */
  readonly trustMs: number
  /** Only if it has connections. They are open at first. While they are closed, there is no traffic and no {@link problem}. */
  readonly connection?: {
    /** Whether requests fail for lack of a connection. */
    readonly isDown: boolean
    /** Requests wait for the new connections. Those that `close` has just interrupted are repeated. */
    open(): void
    close(): void
  }
  /**
   * Only if members fetch the notices. A copy is then shown only if it was checked at most `ms` before the request. A logout is
   * confirmed after that time, so it is final on every member.
   */
  readonly lease?: {
    readonly ms: number
    /** Resolves when the notices are so recent. Undefined: they are. */
    renew(): Promise<void> | undefined
  }
  /** Records that this group uses the prefix or table, unless another one was first. */
  claim?(group: string): Promise<OtherClaim | undefined>
  /** `known`: see {@link SessionChange.known}. */
  read(id: string, known: string, isAccess: boolean): Promise<Reply>
  /** The reply to a read is in the copy now. If it was an access, the session must live on. */
  wasRead(copy: SessionCopy, isAccess: boolean): void
  write(change: SessionChange, copies: CopiesWanted): Promise<Written>
  /**
   * The reply is `ended` with the first reason, `moved`, or `none` if there was no session. The end also stops a creation that
   * arrives late.
   */
  end(id: string, why: string, copies: CopiesWanted): Promise<Written>
  /** What another library has stored for this id. */
  readFormer(id: string): Promise<FormerSession | undefined>
  /** The id for a session that had the id `old`. Default: `random`. */
  nextId?(random: string, old: string): string
  scan(query: ScanQuery): Promise<Page<string>>
  /** All sessions of a principal, the latest login first. */
  sessionsOf(principal: string): Promise<SessionSummary[]>
  /** The first principals behind `after`, with the number of their sessions. */
  principals(after: string, limit: number): Promise<PrincipalCount[]>
  close(): void
}

/** What a database gets from the cache. */
export interface DatabaseDeps {
  readonly clock: Clock
  /** Names this member as a writer. */
  readonly writer: string
  /** How long a response may take, unless the application's client has a timeout. */
  readonly timeoutMs: number
  /** Milliseconds on the group's common clock. */
  clusterMs(): number
  /** The key under which this member knows a session. */
  keyOf(id: string): RecordKey
  /** A notice: the session has changed, to `version` if that is known. Without an id, any session may have changed. */
  changed(id: string | undefined, version?: number): void
  /** From now on there are no notices. The database may also lose changes, so that its versions say nothing. */
  untracked(): void
  /** There is a connection again. */
  back(): void
}

/** The database has not responded. If there was a connection, it may still have made the change. */
export class DatabaseUnavailableError extends Error {}

/** The database has refused a request. It has changed nothing. */
export class DatabaseRefusedError extends Error {
  /** Whether the request itself is the cause. Other refusals end when the database has room, replicas or other rights. */
  readonly isFinal: boolean

  constructor(message: string, isFinal = false) {
    super(message)
    this.isFinal = isFinal
  }
}
