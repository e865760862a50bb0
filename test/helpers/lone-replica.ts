import type { MemberId } from '../../lib/channel/membership/member.js'
import type { ReplicationMessage } from '../../lib/replication/messages/messages.js'
import type { RecordChange } from '../../lib/replication/model/record-store.js'
import { Replica } from '../../lib/replication/replica.js'

/** A ready replica without other members, the messages it sends, and its clock. */
export interface LoneReplica {
  readonly replica: Replica
  readonly sent: ReplicationMessage[]
  pass(ms: number): void
  /** The process stalls: time passes without ticks. */
  stall(ms: number): void
}

/** A replica that started without other members. Its cluster time starts at `clusterMs`. */
export function loneReplica(
  id: MemberId,
  clusterMs: number,
  name?: string,
  changed?: (change: RecordChange) => void,
): LoneReplica {
  let nowMs = 0
  const sent: ReplicationMessage[] = []
  const replica = new Replica(
    {
      id,
      ...(name === undefined ? {} : { name }),
      send: (_to, message) => void sent.push(message),
      monotonic: () => nowMs,
      clusterTime: () => clusterMs + nowMs,
      random: { uint32: () => 7 },
    },
    {},
    changed === undefined ? {} : { changed },
  )
  const pass = (ms: number): void => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += 100
      replica.tick()
    }
  }
  const stall = (ms: number): void => {
    nowMs += ms
  }
  pass(1_100)
  return { replica, sent, pass, stall }
}
