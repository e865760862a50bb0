import { SessionUnavailableError } from '../../../lib/base/errors.js'
import type { SendReceipt } from '../../../lib/channel/topic.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { type PlacedMember, type PlacedOptions, placedMember } from './placed-member.js'

/** Members in simulated processes, whose sessions are placed on some of them. */
export type PlacedGroup = SimCluster<PlacedMember>

/** Starts members, and waits until each one has the partitions that it should hold. */
export async function placedGroup(
  seed: number,
  names: readonly string[],
  options: Partial<PlacedOptions> = {},
): Promise<PlacedGroup> {
  const group: PlacedGroup = new SimCluster<PlacedMember>({
    seed,
    launch: launch => placedMember(launch, { backupCopies: 1, partitions: 16, ...options }),
  })
  await group.started(...names)
  await allReady(group)
  return group
}

/** Runs until all members see each other and have the partitions that they should hold. */
export async function allReady(group: PlacedGroup): Promise<void> {
  const { length } = group.members
  const isReady = (): boolean =>
    group.members.every(({ node }) => node?.channel.members.length === length - 1 && node.store.ready)
  await group.runUntil(isReady, { within: 60_000, what: 'all members are ready' })
}

/** The receipt of a write. Undefined if no member has stored the write. */
export async function stored(receipt: Promise<SendReceipt> | undefined): Promise<SendReceipt | undefined> {
  try {
    return await receipt
  } catch (error) {
    if (error instanceof SessionUnavailableError) return undefined
    throw error
  }
}

/** Runs the group until a promise is fulfilled. */
export async function settled<T>(group: PlacedGroup, promise: Promise<T> | undefined): Promise<T | undefined> {
  let result: { readonly value: T | undefined } | undefined
  void Promise.resolve(promise).then(value => {
    result = { value }
  })
  await group.runUntil(() => result !== undefined, { within: 10_000, what: 'a promise is fulfilled' })
  return result?.value
}

/** The members that have a session in a whole copy. */
export function holdersOf(group: PlacedGroup, id: string): PlacedMember[] {
  return group.members.flatMap(({ node }) => {
    const copy = node?.store.partitions.copies.get(node.store.partitionOf(id))
    const key = node?.sessions.keyOf(id)
    return node !== undefined && copy?.isComplete === true && key !== undefined && copy.replica.has(key) ? [node] : []
  })
}
