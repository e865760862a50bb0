/** A member in a process of its own: tells its parent when it has joined, and its digest when asked. */
import { createCluster } from '../../lib/index.js'

const [name, group, membership = '{}'] = process.argv.slice(2)
const cluster = await createCluster({
  name: name ?? 'child',
  group: group ?? 'test',
  membership: JSON.parse(membership),
  receiver: { address: '127.0.0.1', port: 0 },
})
process.on('message', () => process.send?.({ records: digestOf(cluster.replication.replica.copy.buckets.hashes) }))
process.on('disconnect', () => process.exit())
process.send?.({ joined: cluster.channel.local.id })

/** A text that is equal on two members if their records are equal. */
function digestOf(hashes: unknown): string {
  return JSON.stringify(hashes)
}
