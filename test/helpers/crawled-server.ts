/**
 * A server that is crawled without cookies until it refuses 2,000 pages, or has served 1 GB of sessions. It prints what came of
 * it. Arguments: the bytes that the process may use, those of a session, and `unlimited` to switch off the limit.
 */
import { once } from 'node:events'
import { Agent, createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createCluster } from 'tribeline'
import { AdminService, metricsText } from 'tribeline/admin'
import { clusterSession, sessionOf } from 'tribeline/http'
import { peakMiB } from '../../bench/harness/peak-memory.js'

const [capBytes = 0, sessionBytes = 0] = process.argv.slice(2).map(Number)
// The test sets the cap with `ulimit`, which needs no privileges.
process.constrainedMemory = () => capBytes
const warnings: unknown[] = []
process.on('warning', ({ code }: NodeJS.ErrnoException) => warnings.push(code))
const cluster = await createCluster({
  secret: 'only for this test of the memory',
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  sessions: process.argv.includes('unlimited') ? { maxMemoryBytes: 0 } : {},
})
const withSession = clusterSession({ cluster })
const server = createServer((req, res) =>
  withSession(req, res, () => {
    sessionOf(req)?.set('token', String(req.url).padEnd(sessionBytes))
    res.end()
  }),
).listen(0, '127.0.0.1')
await once(server, 'listening')

const target = {
  host: '127.0.0.1',
  port: (server.address() as AddressInfo).port,
  agent: new Agent({ keepAlive: true }),
}
const visit = async (path: string, cookie = '') =>
  (await once(get({ ...target, path, headers: { cookie } }), 'response'))[0].resume()
const [cookie] = (await visit('/first')).headers['set-cookie']
async function usage(): Promise<number> {
  const { text } = await metricsText(AdminService.of(cluster))
  return Number(/^tribeline_limit_usage_ratio\{.*kind="sessions"\} (.*)/m.exec(text)?.[1])
}
let refused = 0
let refusedBeforeWarning = 0
for (let bytes = 0; refused < 2_000 && bytes < 1e9; bytes += 20 * sessionBytes) {
  const responses = await Promise.all(Array.from({ length: 20 }, () => visit('/')))
  refused += responses.filter(({ statusCode }) => statusCode === 503).length
  if (warnings.length === 0) refusedBeforeWarning = refused
  // The member checks its memory every two seconds. This crawler could fill the last fifth between two checks, and would then get only
  // the warning at the limit. So the test shows that a member warns while it stays nearly full, and not that it always warns in time.
  if (warnings.length === 0 && (await usage()) > 0.85) await once(process, 'warning')
}
const { statusCode: existing } = await visit('/again', cookie)
process.stdout.write(
  JSON.stringify({
    sessions: cluster.sessions.size,
    refused,
    refusedBeforeWarning,
    existing,
    warnings,
    peakMiB: peakMiB(),
  }),
  () => process.exit(),
)
