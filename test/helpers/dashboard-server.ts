/** A single member in a process of its own. It sends the address of its dashboard. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { adminHandler } from '../../lib/admin/index.js'
import { createCluster } from '../../lib/index.js'

const cluster = await createCluster({
  name: 'a',
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
})
process.on('disconnect', () => process.exit())
const server = createServer(adminHandler(cluster, { authorize: () => ['read', 'act'] }))
server.listen(0, '127.0.0.1', () => process.send?.(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`))
