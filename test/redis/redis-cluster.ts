import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { Redis } from 'ioredis'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { freePort } from '../../examples/demo/free-port.js'

const SLOTS = 16_384
/** A server that does not answer for so long is replaced. */
const NODE_TIMEOUT_MS = 1_000

/** One server of a Redis Cluster. */
export interface ClusterServer {
  readonly port: number
  readonly redis: RedisProcess
  readonly admin: Redis
}

/** Servers that have the same part of the sessions each. With `replicas`, each has a replica, or an empty server beside it. */
export async function redisCluster(
  t: ExecutionContext,
  primaries: number,
  replicas: boolean | 'empty' = false,
): Promise<readonly ClusterServer[]> {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const all: ClusterServer[] = []
  let first: readonly string[] | undefined
  for (let index = 0; index < (replicas ? 2 : 1) * primaries; index++) {
    // Redis itself would take the port 10,000 above, which any outgoing connection may have.
    const busPort = String(await freePort())
    const settings = {
      'cluster-enabled': 'yes',
      'cluster-config-file': path.join(folder, `${index}.conf`),
      'cluster-port': busPort,
      'cluster-node-timeout': String(NODE_TIMEOUT_MS),
      'repl-diskless-load': 'on-empty-db',
      'repl-diskless-sync-delay': '0',
    }
    const redis = await RedisProcess.start(
      undefined,
      Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]),
    )
    if (redis === undefined) throw new Error('redis-server is not installed')
    t.teardown(() => redis.stop())
    const { port } = redis
    const admin = new Redis({ host: '127.0.0.1', port })
    admin.on('error', () => {})
    t.teardown(() => admin.disconnect())
    await admin.call('CLUSTER', 'SET-CONFIG-EPOCH', String(index + 1))
    if (index < primaries) {
      const slots = [Math.ceil((SLOTS * index) / primaries), Math.ceil((SLOTS * (index + 1)) / primaries) - 1]
      await admin.call('CLUSTER', 'ADDSLOTSRANGE', ...slots.map(String))
    }
    if (first !== undefined) await admin.call('CLUSTER', 'MEET', '127.0.0.1', ...first)
    first ??= [String(port), busPort]
    all.push({ port, redis, admin })
  }
  for (const { admin } of all) await said(admin, ['CLUSTER', 'INFO'], 'cluster_state:ok')
  for (const [index, { admin }] of all.entries()) {
    if (index < primaries) continue
    const id = String(await all[index - primaries]?.admin.call('CLUSTER', 'MYID'))
    // It must have heard of the other one first.
    await said(admin, ['CLUSTER', 'NODES'], id)
    await said(all[0]?.admin ?? admin, ['CLUSTER', 'NODES'], String(await admin.call('CLUSTER', 'MYID')))
    if (replicas === 'empty') continue
    await admin.call('CLUSTER', 'REPLICATE', id)
    await said(admin, ['INFO', 'replication'], 'master_link_status:up')
  }
  return all
}

/** Asks again and again until the answer contains a text. */
async function said(admin: Redis, [command = '', ...rest]: readonly string[], text: string): Promise<void> {
  while (!String(await admin.call(command, ...rest)).includes(text)) await delay(20)
}
