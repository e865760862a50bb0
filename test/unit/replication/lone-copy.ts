import type { Member } from '../../../lib/channel/membership/member.js'
import { LocalCopy, type ReplicaEnvironment } from '../../../lib/replication/copy/local-copy.js'
import { Peers } from '../../../lib/replication/copy/peers.js'
import type { ReplicationMessage } from '../../../lib/replication/messages/messages.js'
import { type ReplicaOptionsInput, resolveReplicaOptions } from '../../../lib/replication/model/options.js'

/** The copy of one member without the rest of its replica, and the messages it sent. */
export class LoneCopy {
  nowMs: number = 5_000
  readonly sent: { readonly to: readonly string[]; readonly message: ReplicationMessage }[] = []
  readonly peers: Peers = new Peers({ id: '0', name: '0' })
  readonly copy: LocalCopy

  constructor(present: readonly string[], options: ReplicaOptionsInput = {}, env: Partial<ReplicaEnvironment> = {}) {
    const all: ReplicaEnvironment = {
      id: '0',
      send: (to, message) => this.sent.push({ to: to === 'all' ? [] : to, message }),
      monotonic: () => this.nowMs,
      clusterTime: () => this.nowMs,
      random: { uint32: () => 0 },
      ...env,
    }
    this.copy = new LocalCopy(all, resolveReplicaOptions(options), () => {})
    for (const id of present) this.add(id)
  }

  /** Another member appears, and says something about the scope. */
  add(id: string): void {
    const member: Member = { id, name: id, host: 'h', port: 1 }
    this.peers.added(member, this.nowMs).heard = true
  }

  remove(id: string): void {
    this.peers.disappeared(id, true, this.nowMs)
  }
}
