import type { Buffer } from 'node:buffer'
import type { Runtime } from '../../../base/runtime/runtime.js'
import type { JavaNode } from '../java/tree.js'
import type { TribesMember } from './member-package.js'
import type { Peer } from './peer.js'
import type { Peers } from './peers.js'

/** A way to find the other members, and to be found by them. */
export interface Membership {
  /** Where it looks, as the end of a sentence. */
  readonly where: string
  /** What keeps others from finding this member. */
  readonly problem?: string | undefined
  /** Resolves when the running members know this one, and it knows them. */
  start(): Promise<void>
  /** Called at each heartbeat. */
  tick(): void
  /** Whether the sender of a message can be a member. */
  admits(member: TribesMember): boolean
  /** Returns whether the object was a message about membership. */
  receive(object: JavaNode, from: Peer): boolean
  /** Says goodbye. */
  leave(): void
  close(): void
}

/** What a {@link Membership} gets from its channel. */
export interface MembershipDeps {
  readonly runtime: Runtime
  readonly peers: Peers
  local(): TribesMember
  frame(message: Buffer): Buffer
  heartbeat(bytes: Buffer): void
}
