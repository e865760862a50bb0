import type { Endpoint } from '../base/runtime/runtime.js'
import type { DialResult } from './membership/dial-book.js'
import type { Member, MemberId } from './membership/member.js'
import type { DisappearedReason, SuspicionVerdict } from './membership/member-table-types.js'
import type { MemberOutcome, OutgoingMessage } from './transport/types.js'
import type { Frame } from './wire/messages.js'

/** What the coordinator needs of a transport: the way out and the way in. */
export interface TransportPort {
  /** Starts to listen. Returns the address that others can dial, and this member's final name. `peers`: see `awaitOwnAddress`. */
  listen(peers: readonly Endpoint[]): Promise<Endpoint & Pick<Member, 'name'>>
  /** See `AddressGuess.problem`. */
  addressProblem(): string | undefined
  /** Dials and shakes hands; after a welcome the connection is kept as the member's control connection. */
  dial(endpoint: Endpoint, settled: (result: DialResult) => void): void
  /** Shakes hands once more, only for the members the other side knows. */
  ask(endpoint: Endpoint, settled: (result: DialResult) => void): void
  /** Likewise at one of the ports after `listedPort`, where another group or program may listen. Neither end reports a failure. */
  guess(endpoint: Endpoint, listedPort: number, settled: (result: DialResult) => void): void
  /** Serves the member from now on; takes over the connection a dial has made to it. */
  add(member: Member): void
  /** Closes what is open to the member and settles what is on its way as `disappeared`. */
  remove(member: Member, reason: DisappearedReason): void
  send(message: OutgoingMessage, to: readonly Member[], settled: (member: Member, outcome: MemberOutcome) => void): void
  isDelivered(): boolean
  whenRoom(): Promise<void> | undefined
  /** Writes a frame to the member's control connection. */
  control(member: Member, frame: Frame, needsConfirmation?: boolean): void
  /** Says goodbye to the members, and to newcomers that have dialled this one but are not members here yet. */
  goodbye(members: readonly Member[], local: MemberId, excused: boolean): void
  /** Asks for the member's cluster time. Undefined: no response in time. */
  echo(member: Member, timeoutMs: number, settled: (clusterTime: number | undefined) => void): void
  probe(member: Member, timeoutMs: number, settled: (verdict: SuspicionVerdict) => void): void
  /** Members that have owed a response for a second or more, and for how many milliseconds. */
  readonly silent: ReadonlyMap<MemberId, number>
  /** To be called every `TRANSPORT_TICK_MS`, or less often while it is calm. `ticks`: how many of these periods have passed. */
  tick(ticks: number): void
  /** Whether no connection waits for anything. */
  isCalm(): boolean
  /** Sends an echo on every connection to a live member, because the connections may be dead. */
  check(member: Member): void
  /** Closes everything. `abrupt`: without sending what waits. */
  stop(members: readonly Member[], abrupt: boolean): void
  stats(): Readonly<Record<string, unknown>>
}
