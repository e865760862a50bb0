import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { createAdapter as createRedisAdapter } from '@socket.io/redis-adapter'
import { createClient } from 'redis'
import { Server } from 'socket.io'
import { io as connect } from 'socket.io-client'
import { type Cluster, createCluster } from '../../lib/index.js'
import { createAdapter } from '../../lib/integrations/socket-io/index.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { serve } from '../harness/worker.js'

/** What a team uses Redis for. */
export type Use = 'pubsub' | 'socket.io'

/** The orders of a process that uses tribeline or Redis for one of these. */
export interface MessagingOrders {
  open(config: { use: Use; name: string; group: LoopbackGroup; redisPort: number | undefined }): Promise<void>
  /** Makes the calls, and resolves when it has got so many `results` for each. */
  run(config: { rounds: number; together: number; results: number }): Promise<void>
}

/** A cluster, or the URL of Redis. */
type Backend = Cluster | string
type Call = (number: number) => unknown

const MESSAGE = { user: 'ann', text: 'x'.repeat(100), count: 1 }

let call: Call
let missing = 0
const received = ({ count }: typeof MESSAGE): number => (missing -= count)
const redisAt = (url: string) => createClient({ url }).connect()

const USES: Record<Use, (backend: Backend) => Promise<Call>> = {
  async pubsub(backend) {
    if (typeof backend === 'string') {
      const publisher = await redisAt(backend)
      await (await redisAt(backend)).subscribe('chat', text => received(JSON.parse(text)))
      return () => void publisher.publish('chat', JSON.stringify(MESSAGE))
    }
    const bus = backend.channel.pubsub<typeof MESSAGE>('bench')
    bus.subscribe('chat', received)
    return () => bus.publish('chat', MESSAGE)
  },
  async 'socket.io'(backend) {
    const adapter =
      typeof backend === 'string'
        ? createRedisAdapter(await redisAt(backend), await redisAt(backend))
        : createAdapter(backend)
    const http = createServer().listen(0, '127.0.0.1')
    const io = new Server(http, { adapter })
    await once(http, 'listening')
    const client = connect(`ws://127.0.0.1:${(http.address() as AddressInfo).port}`, { transports: ['websocket'] })
    await new Promise<void>(resolve => client.on('chat', received).on('connect', resolve))
    return () => io.emit('chat', MESSAGE)
  },
}

serve<MessagingOrders>({
  async open({ use, name, group, redisPort }) {
    const options = { ...loopbackOptions(name, group), secret: group.group.repeat(2) }
    call = await USES[use](redisPort === undefined ? await createCluster(options) : `redis://127.0.0.1:${redisPort}`)
  },
  async run({ rounds, together, results }) {
    missing += rounds * together * results
    for (let round = 0; round < rounds; round++) {
      await Promise.all(Array.from({ length: together }, (_, at) => call(round * together + at)))
      await delay(1)
    }
    while (missing > 0) await delay(5)
  },
})
