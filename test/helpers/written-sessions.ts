/**
 * Writes 9,000 sessions, of which fewer than 5,000 fit into 32 MiB as objects. The arguments say how many MiB of the heap the
 * application takes before and after that. It prints how many sessions are objects after the writes, and at the end.
 */
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises'
import { createCluster } from '../../lib/index.js'

const [atStartMiB = 0, laterMiB = 0] = process.argv.slice(2).map(Number)
const application: unknown[] = []
const takeOneMiB = () => application.push(Array.from({ length: 8 }, () => new Array(16_384).fill(0.5)))
while (application.length < atStartMiB) takeOneMiB()

const { sessions, replication } = await createCluster({
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  sessions: { maxMemoryBytes: 2 ** 30 },
  replication: { joinTimeoutMs: 0 },
})
let serial = 0
const text = (): string => String(++serial).padEnd(40, 'x')

const ids: string[] = []
while (ids.length < 9_000) {
  const attributes = Array.from({ length: 20 }, (_, at) => [`attribute${at}`, text()] as const)
  if (ids.push(sessions.create({ attributes }).id) % 200 === 0) await turn()
}
for (const [at, id] of ids.entries()) {
  sessions.commit(sessions.find(id)!.set('attribute0', text()))
  if (at % 200 === 0) await turn()
}
const written = replication.stats().unpacked

// No session is used meanwhile, so only the member's timer can notice it.
while (application.length < atStartMiB + laterMiB) {
  takeOneMiB()
  await sleep(25)
}
process.stdout.write(JSON.stringify({ written, later: replication.stats().unpacked }), () => process.exit())
