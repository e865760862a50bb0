import type { MemberId } from '../../lib/channel/membership/member.js'
import type { ReplicaOptionsInput } from '../../lib/replication/model/options.js'
import type { RecordChange } from '../../lib/replication/model/record-store.js'
import type { Replica } from '../../lib/replication/replica.js'
import type { Launch } from '../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../lib/testing/sim-random.js'
import type { Pace } from './pace.js'

/** One member's stack as the campaign and its checkers see it. */
export interface SimNode {
  readonly name: string
  readonly id: MemberId
  readonly replica: Replica
  /** The others it believes in. */
  readonly view: readonly MemberId[]
  /** The virtual time at which this member added another one to its view; undefined if that one is not in the view. */
  presentSinceMs(id: MemberId): number | undefined
  /** The virtual time at which this member last removed another one from its view; undefined if it never did. */
  lostAtMs(id: MemberId): number | undefined
}

/** The settings that all nodes of a run share. */
export interface NodeSetup {
  readonly replica: ReplicaOptionsInput
  readonly pace: Pick<Pace, 'heartbeatMs' | 'skewMaxMs'>
  /** Probabilities of faults on the way of a message. */
  readonly messages: MessageFaults
  readonly changed: (node: SimNode, change: RecordChange) => void
  readonly mark: (name: string, times?: number) => void
  readonly random: SimRandom
  /** Virtual time. */
  readonly now: () => number
}

/** Lets three of four nodes use images. The checkers hear of the loaded records as if they had arrived one by one. */
export function useImages(node: SimNode, { changed, mark }: NodeSetup): void {
  const { replica, id } = node
  if (Number.parseInt(id.slice(-1), 16) % 4 === 0) return
  const loaded = (): void => {
    mark('image loaded')
    for (const key of replica.keys())
      changed(node, { kind: 'created', key, cause: 'remote', names: [...replica.attributes(key)!.keys()] })
  }
  replica.image.tables = {
    release: '',
    bytesMax: Infinity,
    queueBytes: Infinity,
    obstacle: () => undefined,
    image: image => image.whenAccepted(loaded),
  }
}

/** Faults between topic and network. */
export interface MessageFaults {
  drop: number
  duplicate: number
  delay: number
  fullQueue: number
}

/** A way of building a node: over the real channel, or straight over simulated links. */
export type NodeStack = (launch: Launch, setup: NodeSetup) => SimNode | Promise<SimNode>

/** The parts of a simulated member: the whole stack, or the replica alone on simple links. */
export type StackName = 'channel' | 'replica'
