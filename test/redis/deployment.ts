import { readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import * as ioredis from 'ioredis'
import * as ioredis5 from 'ioredis5'
import * as redis from 'redis'
import * as redis5 from 'redis5'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { freePort } from '../../examples/demo/free-port.js'
import type { AnyRedisClient } from '../../lib/integrations/redis/clients/redis-client.js'
import { withSentinelOptions } from '../../lib/integrations/redis/index.js'
import { Gate } from '../helpers/gate.js'
import { until } from '../helpers/loopback-cluster.js'

const HOST = '127.0.0.1'
const SET_UP_MS = 40_000
const LOGIN = { username: 'shop', password: 'sesame' }
const SENTINEL_PASSWORD = 'watchword'
const ADMIN_PASSWORD = 'admin'
const certificate = (name: string): string => path.resolve('test/fixtures/certificates', name)
const TLS = {
  ca: readFileSync(certificate('authority.crt')),
  cert: readFileSync(certificate('member.crt')),
  key: readFileSync(certificate('member.key')),
  // The certificates name no host.
  checkServerIdentity: () => undefined,
}

/** The rights that the manual recommends. */
export const RIGHTS: readonly string[] = ['~shop:*', '&__redis__:invalidate', '+@all', '-@dangerous']

/** How Redis is set up. */
export type Kind = 'single' | 'sentinel' | 'cluster'

/** A running server. The members reach it through its gate, with TLS. */
export interface Server {
  readonly port: number
  readonly tlsPort: number
  readonly busPort: number
  readonly gate: Gate
  readonly process: RedisProcess
  readonly admin: ioredis.Redis
}

/** Primaries with one replica each, with TLS, a user and a database. The clients know only one address, and map the others. */
export class Deployment {
  readonly kind: Kind
  readonly gates: Gate[]
  readonly primaries: Server[] = []
  readonly replicas: Server[] = []
  readonly sentinels: Server[] = []
  readonly #all: Server[] = []
  readonly #entry: Gate
  readonly #folder: string
  readonly #database: number

  private constructor(kind: Kind, entry: Gate, folder: string) {
    this.kind = kind
    this.gates = [entry]
    this.#entry = entry
    this.#folder = folder
    this.#database = kind === 'cluster' ? 0 : 3
    entry.shut()
  }

  /** No server runs yet. */
  static async plan(kind: Kind): Promise<Deployment> {
    return new Deployment(kind, await Gate.to(0), await mkdtemp(path.join(tmpdir(), 'tribeline-')))
  }

  get connections(): number {
    return this.gates.reduce((sum, gate) => sum + gate.connections, 0)
  }

  clients(): Record<string, AnyRedisClient> {
    return {
      redis: this.#nodeRedis(redis),
      redis5: this.#nodeRedis(redis5 as unknown as typeof redis),
      ioredis: this.#ioRedis(ioredis),
      ioredis5: this.#ioRedis(ioredis5 as unknown as typeof ioredis),
    }
  }

  async start(): Promise<void> {
    for (let n = this.kind === 'cluster' ? 2 : 1; n > 0; n--) {
      this.primaries.push(await this.#server())
      this.replicas.push(await this.#server())
    }
    const primary = this.primaries[0]!
    if (this.kind === 'cluster') await this.#formCluster()
    else await this.replicas[0]!.admin.replicaof(HOST, primary.port)
    await this.inStep()
    if (this.kind === 'sentinel') {
      this.sentinels.push(await this.#server(primary), await this.#server(primary))
      await said(this.sentinels[0]!, ['SENTINEL', 'SENTINELS', 'shop'], 'flags,sentinel')
    }
    this.#entry.target = (this.sentinels[0] ?? primary).tlsPort
    this.#entry.open()
  }

  /** Sends a command to each primary. */
  each(name: string, ...args: string[]): Promise<unknown[]> {
    return Promise.all(this.primaries.map(({ admin }) => admin.call(name, ...args)))
  }

  /** Resolves when each replica confirms writes. */
  async inStep(): Promise<void> {
    for (const primary of this.primaries) await said(primary, ['INFO', 'replication'], 'state=online')
    for (const replica of this.replicas) await said(replica, ['INFO', 'replication'], 'master_link_status:up')
    await this.each('WAIT', '1', '0')
  }

  /** The first replica takes over. Resolves when that is known. If it is not planned, the old primary hangs from now on. */
  async failOver(isPlanned: boolean): Promise<void> {
    const [old, fresh] = [this.primaries[0]!, this.replicas[0]!]
    if (!isPlanned) process.kill(old.process.pid!, 'SIGSTOP')
    if (this.kind === 'sentinel') {
      const sentinel = this.sentinels[1]!
      await said(sentinel, ['SENTINEL', 'FAILOVER', 'shop'], 'OK')
      await said(sentinel, ['SENTINEL', 'MASTER', 'shop'], `port,${fresh.port}`)
    } else if (this.kind === 'cluster')
      await fresh.admin.call('CLUSTER', 'FAILOVER', ...(isPlanned ? [] : ['TAKEOVER']))
    else await (isPlanned ? old.admin.call('FAILOVER') : fresh.admin.replicaof('NO', 'ONE'))
    await said(fresh, ['INFO', 'replication'], 'role:master')
    if (this.kind === 'single') this.#entry.target = fresh.tlsPort
    this.primaries[0] = fresh
    this.replicas[0] = old
  }

  async stop(): Promise<void> {
    for (const gate of this.gates) gate.close()
    for (const { admin } of this.#all) admin.disconnect()
    await Promise.all(this.#all.map(server => server.process.stop()))
    await rm(this.#folder, { recursive: true })
  }

  readonly #map = (name: string): { host: string; port: number } | undefined => {
    const server = this.#all.find(({ port, tlsPort }) => [port, tlsPort].includes(Number(name.split(':')[1])))
    return server && { host: HOST, port: server.gate.port }
  }

  #nodeRedis(from: typeof redis): AnyRedisClient {
    const { port } = this.#entry
    const socket = { ...TLS, tls: true } as const
    const common = { keyPrefix: 'shop:', nodeAddressMap: this.#map }
    if (this.kind === 'single')
      return from.createClient({ ...common, url: `rediss://shop:sesame@${HOST}:${port}/3`, socket })
    if (this.kind === 'cluster') {
      return from.createCluster({
        ...common,
        rootNodes: [{ url: `rediss://${HOST}:${port}` }],
        defaults: { ...LOGIN, socket },
        useReplicas: true,
      })
    }
    const options = {
      ...common,
      name: 'shop',
      sentinelRootNodes: [{ host: HOST, port }],
      sentinelClientOptions: { password: SENTINEL_PASSWORD, socket },
      nodeClientOptions: { ...LOGIN, database: this.#database, socket },
    }
    return from === redis ? from.createSentinel(options) : withSentinelOptions(from.createSentinel(options), options)
  }

  #ioRedis(from: typeof ioredis): AnyRedisClient {
    const entry = { host: HOST, port: this.#entry.port }
    const common = {
      lazyConnect: true,
      enableAutoPipelining: true,
      keyPrefix: 'shop:',
      natMap: (name: string) => this.#map(name) ?? null,
    }
    const server = { ...LOGIN, tls: TLS, db: this.#database, stringNumbers: true, commandTimeout: 100 }
    if (this.kind === 'single') return new from.Redis({ ...common, ...server, ...entry })
    if (this.kind === 'cluster')
      return new from.Cluster([entry], { ...common, redisOptions: server, scaleReads: 'slave' })
    const sentinel = { name: 'shop', sentinels: [entry], sentinelPassword: SENTINEL_PASSWORD, sentinelTLS: TLS }
    return new from.Redis({ ...common, ...server, ...sentinel, enableTLSForSentinelMode: true })
  }

  /** With `monitored`, a Sentinel. Nothing fails over by itself. */
  async #server(monitored?: Server): Promise<Server> {
    const [port, tlsPort, busPort] = [await freePort(), await freePort(), await freePort()]
    const dir = await mkdtemp(path.join(this.#folder, 'server-'))
    const password = monitored === undefined ? ADMIN_PASSWORD : SENTINEL_PASSWORD
    const lines = [
      `dir "${dir}"`,
      `requirepass ${password}`,
      `tls-port ${tlsPort}`,
      `tls-cert-file "${certificate('member.crt')}"`,
      `tls-key-file "${certificate('member.key')}"`,
      `tls-ca-cert-file "${certificate('authority.crt')}"`,
      ...(monitored === undefined
        ? [`masterauth ${password}`, `user shop on >sesame ${RIGHTS.join(' ')}`, 'repl-diskless-sync-delay 0']
        : [`sentinel monitor shop ${HOST} ${monitored.port} 9`, `sentinel auth-pass shop ${ADMIN_PASSWORD}`]),
      ...(this.kind === 'cluster' ? ['cluster-enabled yes', `cluster-port ${busPort}`] : []),
    ]
    const file = path.join(dir, 'redis.conf')
    await writeFile(file, lines.join('\n'))
    const started = await RedisProcess.start(port, monitored === undefined ? [] : ['--sentinel'], [file])
    if (started === undefined) throw new Error('redis-server is not installed')
    const admin = new ioredis.Redis({
      host: HOST,
      port,
      password,
      protocol: 2,
      db: monitored === undefined ? this.#database : 0,
    })
    admin.on('error', () => {})
    const server = { port, tlsPort, busPort, gate: await Gate.to(tlsPort), process: started, admin }
    this.gates.push(server.gate)
    this.#all.push(server)
    return server
  }

  async #formCluster(): Promise<void> {
    for (const [n, { admin }] of this.#all.entries()) await admin.call('CLUSTER', 'SET-CONFIG-EPOCH', n + 1)
    for (const [n, { admin }] of this.primaries.entries())
      await admin.call('CLUSTER', 'ADDSLOTSRANGE', 8_192 * n, 8_192 * n + 8_191)
    for (const [n, { admin }] of this.#all.entries()) {
      for (const { port, busPort } of this.#all.slice(0, n)) await admin.call('CLUSTER', 'MEET', HOST, port, busPort)
    }
    for (const server of this.#all) await said(server, ['CLUSTER', 'INFO'], 'cluster_state:ok')
    for (const [n, id] of (await this.each('CLUSTER', 'MYID')).entries()) {
      await said(this.replicas[n]!, ['CLUSTER', 'REPLICATE', String(id)], 'OK')
      for (const primary of this.primaries) await said(primary, ['CLUSTER', 'NODES'], `slave ${id}`)
    }
  }
}

/** Repeats a command until the answer contains a text. */
function said({ admin }: Server, [name = '', ...args]: readonly string[], text: string): Promise<void> {
  return until(async () => String(await admin.call(name, ...args).catch(() => '')).includes(text), SET_UP_MS)
}
