import type { Endpoint } from '../../base/runtime/runtime.js'
import type { ChannelOptions } from '../../channel/channel-options.js'
import type { DialResult } from '../../channel/membership/dial-book.js'
import type { Member } from '../../channel/membership/member.js'
import type { Welcome } from '../../channel/wire/messages.js'

/** What a member, or another program, responded at one address. */
export interface ProbeResponse {
  readonly endpoint: Endpoint
  readonly result: DialResult
  /** Why the connection could not be encrypted: a clause about the other end. */
  readonly refusal: string | undefined
  /** Whether something there has accepted the TCP connection. */
  readonly isAccepted: boolean
  /** How far the clock there is ahead of this host's. */
  readonly clockAheadMs: number
  /** If nothing listens at this listed address: the member that it stands for, which is on a later port or on the host's own address. */
  readonly movedTo?: Welcome | undefined
}

/** The port on which the member of this host should listen. */
export interface PortCheck {
  /** Where a member with these options listens. */
  readonly listening: Endpoint
  /** Where other members are told to find it. */
  readonly announced: Endpoint
  /** Unset: the port is free. */
  readonly takenBy?: ProbeResponse
  /** If the port is free: the member of this host that has moved to a later one. */
  readonly movedTo?: Welcome | undefined
  /** Why nobody can listen there, if the port is not the reason. */
  readonly error?: string
}

/** Where an option that names other members leads. */
export interface NameCheck {
  /** As it was given, such as `shop:4000`. */
  readonly name: string
  readonly endpoints: readonly Endpoint[]
  /** Why it leads nowhere. */
  readonly error?: string
}

/** What came by multicast. */
export interface MulticastCheck {
  /** Group and port, and the interface. */
  readonly where: string
  /** Why the group could not be joined. */
  readonly error?: string
  /** Whether this host heard what it sent itself. */
  readonly isEchoed: boolean
  readonly members: readonly Member[]
  readonly strangers: readonly Stranger[]
}

/** Somebody who sends heartbeats and cannot be a member here. */
export interface Stranger {
  readonly cause: 'group' | 'secret'
  /** Who it is and why, such as `web2 belongs to the group "other"`. */
  readonly text: string
}

/** Everything that the doctor has found out. */
export interface Evidence {
  readonly options: ChannelOptions
  /** The IP addresses of this host. */
  readonly ownAddresses: readonly string[]
  readonly port: PortCheck
  /** Who responds at the host's first address, if discovery has led to another one. */
  readonly atFirstAddress: ProbeResponse | undefined
  readonly names: readonly NameCheck[]
  /** Unset: the members do not use it. */
  readonly multicast: MulticastCheck | undefined
  readonly responses: readonly ProbeResponse[]
}
