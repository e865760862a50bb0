import { createInterface } from 'node:readline'
import { type ClusterOptions, createCluster } from 'tribeline'

/** What a member says, one line of JSON each time something has changed. */
export interface Finding {
  /** The address others are told to dial. */
  readonly address: string
  readonly members: readonly string[]
  /** How many members are gone. */
  readonly gone: number
  /** Ids of the sessions that this member has. Each member makes one, which has its name as id. */
  readonly sessions: readonly string[]
  /** Process warnings that this member is alone. */
  readonly warnings: readonly string[]
}

/** A member with the options given as JSON. It makes a session, and ends with its input. */
const warnings: string[] = []
let gone = 0
process.on('warning', (warning: Error & { code?: string }) => {
  if (warning.code !== 'TRIBELINE_ALONE') return
  warnings.push(warning.message)
  say()
})
const cluster = await createCluster({ secret: false, ...(JSON.parse(process.argv[2] ?? '{}') as ClusterOptions) })
cluster.sessions.on('created', say)
cluster.on('memberAdded', say)
cluster.on('memberDisappeared', () => {
  gone++
  say()
})
cluster.sessions.create({ id: cluster.name })
say()
for await (const _line of createInterface({ input: process.stdin })) say()
await cluster.leave()
process.exit(0)

function say(): void {
  const { host, port } = cluster.channel.local
  const finding: Finding = {
    address: `${host} ${port}`,
    members: cluster.members.map(({ name }) => name),
    gone,
    sessions: [...cluster.sessions].map(({ id }) => id).sort(),
    warnings,
  }
  process.stdout.write(`${JSON.stringify(finding)}\n`)
}
