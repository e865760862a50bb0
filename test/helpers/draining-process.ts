/** A member with a web server in a process of its own, which drains at SIGTERM or at PM2's message `shutdown`. */

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { SessionRequest } from '../../lib/http/adapters/node.js'
import { clusterSession, readyHandler } from '../../lib/http/index.js'
import { createCluster } from '../../lib/index.js'
import { patientRuntime } from './patient-runtime.js'

const [name = 'child', group = 'test', membership = '{}', secret = 'secret', graceMs = '0'] = process.argv.slice(2)
const runtime = patientRuntime()
const cluster = await createCluster({
  runtime,
  name,
  group,
  membership: JSON.parse(membership),
  receiver: { address: '127.0.0.1', port: 0 },
})
const ready = readyHandler(cluster)
const handle = clusterSession({ cluster, secret, routeCookie: false })
const server = createServer((req, res) => {
  if (req.url === '/ready') return ready(req, res)
  handle(req, res, () => {
    const { session } = req as SessionRequest
    session.count = (session.count ?? 0) + 1
    res.end(String(session.count))
  })
})
process.once('SIGTERM', async () => {
  // The grace lasts until the test has sent its requests.
  runtime.pause()
  process.once('message', runtime.resume)
  const report = await cluster.drain({ server, graceMs: Number(graceMs) })
  process.send?.({ report }, undefined, {}, () => process.disconnect?.())
})
process.on('message', message => message === 'shutdown' && process.emit('SIGTERM'))
server.listen(0, '127.0.0.1', () => process.send?.({ port: (server.address() as AddressInfo).port }))
