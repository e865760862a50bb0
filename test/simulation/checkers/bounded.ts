import type { MemberId } from '../../../lib/channel/membership/member.js'
import { type ReplicaOptionsInput, resolveReplicaOptions } from '../../../lib/replication/model/options.js'
import { creationDot } from '../../../lib/replication/model/record-key.js'
import type { Replica } from '../../../lib/replication/replica.js'
import { type Checker, Violation, type World } from '../world.js'

/** Whether a live member has ever met the process that wrote under an origin. Otherwise it may still run, for all they know. */
function isMet(origin: MemberId, { nodes, live }: World): boolean {
  const writers = nodes.filter(({ id, replica }) => id === origin || replica.copy.origin === origin)
  return writers.some(({ id }) => live.some(node => node.id === id || node.lostAtMs(id) !== undefined))
}

/** Checks that a member forgets the origins of ended processes that created none of its records. */
function originsRetired(name: string, replica: Replica, world: World): void {
  const { live, retires } = world
  if (!retires) return
  const written = replica.digest().filter(({ base, ranges }) => base > 0 || ranges.length > 0)
  const origins = written.filter(({ origin }) => isMet(origin, world))
  const creators = new Set([...replica.keys()].map(key => creationDot(key).origin))
  const used = live.length + creators.size + replica.stats().expiredKept
  if (origins.length > used)
    throw new Violation('13 bounded', `${name} remembers ${origins.length} origins and needs ${used}`)
}

/** Invariant 13: no collection exceeds its bound, and no fetch or state transfer is left over when all is idle. */
export function bounded(input: ReplicaOptionsInput): Checker {
  const options = resolveReplicaOptions(input)
  return {
    invariant: '13 bounded',
    sample(world) {
      for (const { name, replica } of world.live) {
        const { fetching, tombstones, expiredKept, ringBytes } = replica.stats()
        if (fetching > options.fetchesMax) throw new Violation('13 bounded', `${name} fetches ${fetching} records`)
        if (tombstones + expiredKept > options.tombstonesMax)
          throw new Violation('13 bounded', `${name} remembers ${tombstones + expiredKept} ends`)
        if (ringBytes > options.ringBytes)
          throw new Violation('13 bounded', `${name} keeps ${ringBytes} bytes of deltas`)
      }
    },
    idle(world) {
      for (const { name, replica } of world.live) {
        const { fetching, reconciling } = replica.stats()
        if (fetching > 0 || reconciling)
          throw new Violation('13 bounded', `${name} still fetches (${fetching}) or reconciles`)
        originsRetired(name, replica, world)
      }
    },
  }
}
