import type { Member, MemberId } from '../membership/member.js'

/** A few bytes that a topic adds to each heartbeat. */
export interface Advertisement {
  readonly topic: string
  readonly bytes: Uint8Array
}

/** What a member says about itself, by datagram or over a control connection. */
export interface Heartbeat {
  readonly group: string
  readonly member: Member
  /** A member raises this number to contradict a suspicion, and to return after it was taken for dead (SWIM). */
  readonly incarnation: number
  /** Number of this heartbeat, from 1. Receivers ignore a heartbeat that is older than the last one. */
  readonly count: number
  /** 64-bit hash of the ids of all members that the sender sees, as 16 hex digits. */
  readonly view: string
  readonly leaving: boolean
  readonly clusterTime: number
  readonly advertisements: readonly Advertisement[]
}

/** The use of a connection. The sender of a `probe` does not become a member: it only gets responses. */
export type ConnectionPurpose = 'control' | 'data' | 'bulk' | 'probe'

/** The first frame on a connection, from the member that opened it. */
export interface Hello {
  readonly kind: 'hello'
  readonly protocolMin: number
  readonly protocolMax: number
  readonly group: string
  readonly purpose: ConnectionPurpose
  readonly member: Member
  readonly incarnation: number
  readonly clusterTime: number
  /** Whether `clusterTime` is the time of the group already, so that it must not change. */
  readonly clockSettled: boolean
  /** The sender has just got a long list of members, so the welcome needs none. */
  readonly hasMembers?: boolean
  /** Set if the sender only guesses that a member has moved here from this port of its list. */
  readonly listedPort?: number
}

/** The response to `Hello`. With it, the two members know each other. */
export interface Welcome {
  readonly kind: 'welcome'
  readonly protocol: number
  readonly member: Member
  readonly incarnation: number
  readonly clusterTime: number
  readonly clockSettled: boolean
  /** All members that the sender knows. `absent` ones are taken for dead. */
  readonly known: readonly { readonly member: Member; readonly absent: boolean }[]
  /** The sender belongs to those who list `Hello.listedPort`. Release 0.10.0 demands it. */
  readonly confirmsGuess?: boolean
}

/** Why a handshake was refused. */
export type RefusalReason = 'group' | 'protocol' | 'clock' | 'self' | 'stopping' | 'superseded' | 'limit'

/** A dialler is turned away. */
export interface Refusal {
  readonly kind: 'refused'
  readonly reason: RefusalReason
  readonly detail: string
}

/** All frames on a connection. */
export type Frame =
  | Hello
  | Welcome
  | Refusal
  | { readonly kind: 'echo'; readonly nonce: number }
  | { readonly kind: 'echoReply'; readonly nonce: number; readonly clusterTime: number }
  | { readonly kind: 'heartbeat'; readonly heartbeat: Heartbeat }
  | { readonly kind: 'goodbye'; readonly member: MemberId; readonly excused?: true }
  /** Its number is its place on the connection, from 1. So one encoded message can be sent to every member. */
  | { readonly kind: 'message'; readonly topic: string; readonly ack: 0 | 1 | 2; readonly payload: Uint8Array }
  /** Messages up to `received` are decoded. Those up to `applied` are applied, except for all exceptions so far. */
  | {
      readonly kind: 'ack'
      readonly received: number
      readonly applied: number
      readonly exceptions: readonly { readonly number: number; readonly reason: ExceptionReason }[]
    }

/** Why a message was not applied. `excused`: it was rejected by a member that is joining or has drained. */
export type ExceptionReason = 'rejected' | 'deferred' | 'excused'
