import { setTimeout as delay } from 'node:timers/promises'
import { freePort } from '../../examples/demo/free-port.js'
import { median, percentile, type Row } from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { certificate, RedisProcess } from '../harness/redis-process.js'
import { cpuMsOf, serve, Worker } from '../harness/worker.js'
import { DELAYED } from './delay-line.js'
import type { LoadOrders, LoadRun } from './http-load.js'
import type { HttpServerConfig, HttpServerOrders } from './http-server.js'
import { type Stack, serverOf } from './http-stacks.js'
import { type Action, SiteBrowsers, type SiteRun } from './site-browsers.js'
import type { Population } from './site-logins.js'
import { POPULATION_MS, restoreRedis, type StoredPopulation, storePopulation } from './site-population.js'

/** What a side is made of. */
export interface SideConfig {
  readonly framework: HttpServerConfig['framework']
  readonly stack: Stack
  readonly nodes: number
  readonly bytes?: number
  /** Whether the side takes the order `browse` instead of `measure`. */
  readonly isSite?: boolean
  /** Whether our servers share the `persist` folder of the population. */
  readonly persists?: boolean
  /** Whether this process runs behind the delay line. */
  readonly isDelayed: boolean
}

/** Orders to the process that starts the servers, clients and Redis of one stack. They share its network namespace. */
export interface SideOrders {
  /** Makes the sessions with which `start` begins. */
  populate(config: Population & { readonly stack: Stack }): Promise<void>
  /** Returns what is not installed, if anything. */
  start(config: SideConfig): Promise<string | undefined>
  measure(run: LoadRun): Promise<Omit<Row, 'labels'>>
  browse(run: SiteRun): Promise<Omit<Row, 'labels'>>
  /** For each server; see `HttpServerOrders.codeBytes`. */
  codeBytes(): Promise<number[]>
  stop(): Promise<void>
}

const MIB = 2 ** 20
const CONNECTIONS = 32
const SESSIONS = 1_024
const REPLICA_WITHIN_MS = 120_000
const INSTALL = 'npm install --no-save fastify @fastify/cookie @fastify/session@11.1 connect-redis redis'

const load = new Worker<LoadOrders>('http/http-load.js')
const servers: Worker<HttpServerOrders>[] = []
const redises: RedisProcess[] = []
let browsers: SiteBrowsers
let population: (StoredPopulation & { readonly group: string }) | undefined
/** With a population: the seconds of a start from disk, and of a join. */
let seconds: { start?: number; join?: number | null } = {}

serve<SideOrders>({
  async populate({ stack, ...size }) {
    const group = loopbackGroup(1)
    const config = { ...serverOf(stack, 'express')!, framework: 'express', name: 'first', group, isSite: true } as const
    const stored = await storePopulation({ ...config, isRedisEncrypted: false }, size)
    population = stored && { ...stored, group: group.group }
  },
  async start({ stack, nodes, persists, ...config }) {
    const kind = serverOf(stack, config.framework)
    if (kind === undefined) return `not with ${config.framework}`
    const hasRedis = kind.stack === 'redis' || kind.home === 'redis'
    const redisPort = hasRedis ? await startRedis(kind.isRedisEncrypted === true, config.isDelayed) : 0
    if (redisPort === undefined) return 'not installed: redis-server (Debian: apt-get install redis-server)'
    if (kind.isRedisDurable) for (const redis of redises) await redis.appendOnly()
    servers.push(...Array.from({ length: nodes }, () => new Worker<HttpServerOrders>('http/http-server.js')))
    const group = {
      ...loopbackGroup(nodes, config.isDelayed ? 'static' : 'multicast'),
      ...(population && { group: population.group }),
    }
    const shared = {
      ...config,
      ...kind,
      group,
      redisPort,
      ...(persists && population && { persist: population.folder }),
    }
    await Promise.all(servers.map(server => server.loaded))
    // It leaves when the others have joined, so that neither stack writes to a disk while it is measured.
    const first =
      population === undefined || hasRedis || persists ? undefined : new Worker<HttpServerOrders>('http/http-server.js')
    if (first && population)
      seconds.start = (await timedStart(first, { ...shared, name: 'first', persist: population.folder })).seconds
    const ports: number[] = []
    const joins: number[] = []
    for (const [index, server] of servers.entries()) {
      const started = await timedStart(server, { ...shared, name: `node${index}` })
      if ('missing' in started) return `not installed: ${started.missing}; ${INSTALL}`
      ports.push(started.port)
      joins.push(started.seconds)
    }
    if (first !== undefined) {
      seconds.join = median(joins)
      await first.ask('drain', undefined)
      await first.stop()
    }
    for (const server of stack === 'floor' ? servers : []) {
      const port = await server.ask('listen', undefined)
      for (const other of servers) if (other !== server) await other.ask('dial', port)
    }
    const routes = kind.stack === 'redis' ? [] : ports.map((_, index) => `tribeline_route=node${index}`)
    if (config.isSite) browsers = new SiteBrowsers(ports, population?.cookies, routes)
    else await load.ask('prepare', { ports, connections: CONNECTIONS, sessions: SESSIONS })
    if (['none', 'floor', 'memory', 'redis'].includes(kind.stack) || stack === 'alone') return undefined
    const members = await Promise.all(servers.map(server => server.ask('members', undefined)))
    if (members.some(count => count !== nodes - 1)) throw new Error(`Members see ${members} others of ${nodes - 1}`)
    return undefined
  },
  async measure(run) {
    const processes = [...servers, ...redises]
    const before = await cpuMsOf(processes)
    const { elapsedMs, wrong, waits } = await load.ask('run', run)
    // Work that follows the last response counts for this side, and must not disturb the next one.
    await delay(20)
    const usedMs = (await cpuMsOf(processes)) - before
    return {
      values: {
        perSecond: (run.requests * 1_000) / elapsedMs,
        cpuUs: (usedMs * 1_000) / run.requests,
        p50Ms: percentile(waits, 0.5),
        p99Ms: percentile(waits, 0.99),
      },
      ...(wrong > 0 ? { note: `${wrong} wrong answers` } : {}),
    }
  },
  async browse(run) {
    const processes = [...servers, ...redises]
    const before = await cpuMsOf(processes)
    const startMs = performance.now()
    const samples = await browsers.run(run)
    const served = run.isSaturated ? samples.length / (performance.now() - startMs) : null
    const cpu = (((await cpuMsOf(processes)) - before) * 1_000) / samples.length
    const cookies = samples.reduce((sum, { cookieBytes }) => sum + cookieBytes, 0) / samples.length
    const msOf = (action: Action): number | null =>
      median(samples.filter(one => one.action === action).map(({ ms }) => ms))
    const wrong = samples.filter(({ isRight }) => !isRight).length
    const values = {
      cpu,
      served,
      read: msOf('read'),
      write: msOf('write'),
      login: msOf('login'),
      cookies,
      ...seconds,
      ...(await residentMiB()),
    }
    return { values, ...(wrong > 0 && { note: `${wrong} wrong answers` }) }
  },
  codeBytes: () => Promise.all(servers.map(server => server.ask('codeBytes', undefined))),
  async stop() {
    await Promise.all([load, ...servers].map(worker => worker.stop()))
    await Promise.all(redises.map(redis => redis.stop()))
  },
})

async function timedStart(server: Worker<HttpServerOrders>, config: HttpServerConfig) {
  await server.loaded
  const startMs = performance.now()
  return { ...(await server.ask('start', config, POPULATION_MS)), seconds: (performance.now() - startMs) / 1_000 }
}

async function residentMiB(): Promise<Row['values']> {
  const ofServers = await Promise.all(servers.map(server => server.ask('residentBytes', undefined)))
  const [, ofRedis] = /used_memory_rss:(\d+)/.exec((await redises[0]?.info('memory')) ?? '') ?? []
  return { serverMiB: median(ofServers.map(bytes => bytes / MIB)), redisMiB: ofRedis ? Number(ofRedis) / MIB : null }
}

/** Starts one plain Redis, or a primary and a replica with TLS. Returns the port for the servers. */
async function startRedis(isEncrypted: boolean, isDelayed: boolean): Promise<number | undefined> {
  if (population !== undefined && !isEncrypted) {
    const { redis, ...times } = await restoreRedis(population.folder)
    redises.push(redis)
    seconds = times
    return redis.port
  }
  const tlsPort = await freePort()
  const tls = [
    ...['--tls-cert-file', certificate('member.crt'), '--tls-key-file', certificate('member.key')],
    ...['--tls-ca-cert-file', certificate('authority.crt'), '--tls-auth-clients', 'no', '--tls-replication', 'yes'],
    ...['--repl-diskless-sync-delay', '0', '--repl-diskless-load', 'swapdb'],
    ...(population ? ['--dir', population.folder] : []),
  ]
  const primary = await RedisProcess.start(undefined, [
    ...(isDelayed ? ['--bind', '127.0.0.1', DELAYED.listen, '--protected-mode', 'no'] : []),
    ...(isEncrypted ? [...tls, '--tls-port', String(tlsPort)] : []),
  ])
  if (primary === undefined) return undefined
  redises.push(primary)
  if (!isEncrypted) return primary.port
  const host = isDelayed ? DELAYED.dial : '127.0.0.1'
  const replicating = [...tls, '--appendfilename', 'replica.aof', '--replicaof', host, String(tlsPort)]
  const replica = (await RedisProcess.start(undefined, replicating)) as RedisProcess
  redises.push(replica)
  const until = performance.now() + REPLICA_WITHIN_MS
  while (!(await replica.info('replication')).includes('master_link_status:up')) {
    if (performance.now() > until) throw new Error('The replica of Redis does not reach its primary')
    await delay(50)
  }
  return tlsPort
}
