import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { countOf } from '../admin/figures.js'
import { AdminService } from '../admin/index.js'
import { ListenError } from '../base/errors.js'
import type { Clock, Endpoint } from '../base/runtime/runtime.js'
import { addressText, parseAddress } from '../channel/membership/address-text.js'
import type { Member } from '../channel/membership/member.js'
import type { Cluster } from '../cluster/cluster.js'
import type { ClusterOptions } from '../cluster/cluster-options.js'
import { createSessionServer } from '../cluster/create.js'
import type { DrainReport } from '../cluster/drain.js'
import type { SessionsOptions } from '../cluster/sessions-options.js'
import { readyHandler } from '../http/service/readiness.js'
import { loadLevel } from '../storage/disk/level-package.js'
import { wholeNumberOf } from './arguments.js'
import { clusterOptionsOf, explained, GROUP_FLAGS, RECEIVER_FLAGS } from './cluster-flags.js'
import { type Call, type Command, ExitCode, UsageError, type Values } from './command.js'
import { PROGRAM } from './help.js'
import { aborted } from './stopping.js'
import type { Terminal } from './terminal.js'

/** Which sessions this server owns. All members of the group need the same of the first three. */
const PLACEMENT_FLAGS = {
  'backup-copies': {
    value: 'COUNT',
    about: 'How many servers hold each session besides the first one. The same on all members. Default: 1',
    sets: 'sessions.backupCopies',
  },
  'backup-choice': {
    value: 'spread|paired',
    about: 'Whether the backups of one server lie on many others or on one. The same on all members. Default: spread',
    sets: 'sessions.backupChoice',
  },
  partitions: {
    value: 'COUNT',
    about: 'Into how many parts the sessions are divided. The same on all members. Default: 128',
    sets: 'sessions.partitions',
  },
  weight: {
    value: 'NUMBER',
    about: 'With 2, this server holds twice as many sessions as one with 1. Default: 1',
    sets: 'sessions.weight',
  },
  location: {
    value: 'NAME',
    about: 'Servers with the same location can fail together, so backups lie elsewhere. Default: the name of this host',
    sets: 'sessions.location',
  },
  'replication-group': {
    value: 'NAME',
    about: 'Backups lie in another replication group, if there is one. Default: the location',
    sets: 'sessions.replicationGroup',
  },
  'backup-group': {
    value: 'NAME',
    about: 'The replication group for the backups of this server',
    sets: 'sessions.backupGroup',
  },
} as const

const LIMIT_FLAGS = {
  'max-active-sessions': {
    value: 'COUNT',
    about: 'With so many sessions on this server, new ones get status 503. Default: no limit',
    sets: 'sessions.maxActiveSessions',
  },
  'max-memory-bytes': {
    value: 'NUMBER',
    about: 'The same for the memory of the sessions. 0: no limit. Default: about a third of what the process may use',
    sets: 'sessions.maxMemoryBytes',
  },
} as const

const DISK_FLAGS = {
  disk: {
    value: 'FOLDER',
    about:
      'Also keeps the sessions in this folder, so that they outlive the end of all servers. Needs the package classic-level',
  },
  'no-disk': { about: 'Keeps the sessions only in memory. With NODE_ENV=production, this or --disk is required' },
  memory: {
    value: 'MEGABYTES',
    about: 'With --disk: sessions beyond this are on disk alone until somebody uses them. Default: no limit',
  },
} as const

const FLAGS = {
  name: {
    value: 'NAME',
    about: 'Name of this server, other than that of any other. Default: the name of this host, and a number',
    sets: 'name',
  },
  ...GROUP_FLAGS,
  'no-secret': { about: 'Runs without a secret, so anybody who reaches the port can join and read all sessions' },
  ...RECEIVER_FLAGS,
  ...PLACEMENT_FLAGS,
  ...LIMIT_FLAGS,
  ...DISK_FLAGS,
  'health-port': {
    value: '[ADDRESS:]PORT',
    about: 'Answers GET /ready over HTTP here: 200 if this server is ready, else 503. Default address: 127.0.0.1',
  },
  'drain-timeout': {
    value: 'SECONDS',
    about:
      'How long to wait at the end until the others have all sessions. Default: 8, and up to 600 while they are fetching',
  },
} as const

const CHOICE_FLAGS = {
  secret: ['--secret-file FILE, or the variable CLUSTER_SECRET', '--address 127.0.0.1', '--no-secret'],
  membership: ['--dns shop:4000', '--member 10.0.0.1:4000,10.0.0.2:4000', '--multicast 228.0.0.4:45564'],
  persist: ['--disk FOLDER', '--no-disk'],
}

const HOST_LENGTH_MAX = 55
/** A server joins in a few seconds, also if it gets many sessions. */
const HINT_MS = 15_000
const POLL_MS = 100
const GONE = { left: 'left', dead: 'stopped responding and was removed', superseded: 'was restarted' } as const

/** Runs a member that only stores sessions. */
export const server: Command = {
  name: 'server',
  summary: 'Runs a server that only holds sessions, beside the web servers of the group',
  about: [
    "The web servers then keep only a small cache. Start them with sessions: { manager: 'backup', weight: 0 }.",
    'It goes on until SIGTERM, SIGINT or the command "drain". Then it gives its sessions to the others and ends. A second ' +
      'signal ends it at once.',
  ],
  flags: FLAGS,
  exitCodes: {
    [ExitCode.done]: 'stopped as asked; no session is lost',
    [ExitCode.failed]: 'could not start, or some sessions were neither on another member nor on disk at the end',
  },
  example: '--group shop --secret-file /etc/tribeline/secret --dns shop:4000 --disk /var/lib/tribeline',
  run: runServer,
}

async function runServer(call: Call<Values<typeof FLAGS>>): Promise<ExitCode> {
  const { values, terminal, stop } = call
  const seconds = values['drain-timeout']
  const timeout =
    seconds === undefined ? {} : { handOverTimeoutMs: wholeNumberOf('drain-timeout', seconds, 0, 600) * 1_000 }
  const health = values['health-port'] === undefined ? undefined : healthEndpoint(values['health-port'])
  const given = clusterOptionsOf(FLAGS, values, terminal)
  const options: ClusterOptions = {
    ...(given.receiver?.port === 0 ? {} : { name: nameOn(call.runtime.network.hostName) }),
    ...(values['no-secret'] === true && { secret: false }),
    ...(values['no-disk'] === true && { persist: false }),
    ...given,
    sessions: { ...given.sessions, ...(await storageOf(values)), manager: 'backup' },
  }
  terminal.print(`Joining the group ${options.group ?? 'tribeline'}`)
  const stopped = aborted(stop)
  const joined = explained(FLAGS, () => createSessionServer(options, CHOICE_FLAGS))
  const hint = call.runtime.clock.setTimer(HINT_MS, () =>
    terminal.warn(`Still joining. To see what is wrong: ${PROGRAM} status, with the same options`),
  )
  // Until it has joined, it has nothing that others lack.
  const cluster = await Promise.race([joined, stopped])
  hint.cancel()
  if (cluster === undefined) return ExitCode.done
  printMembers(cluster, terminal)
  const asked = new Promise<void>(resolve => AdminService.of(cluster).onDrain(async () => resolve()))
  let healthServer: Server | undefined
  try {
    if (health !== undefined) healthServer = await serveHealth(cluster, health)
  } catch (error) {
    await cluster.leave()
    throw error
  }
  printWhenReady(cluster, call.runtime.clock, terminal)
  await Promise.race([stopped, asked])
  terminal.print('Stopping: the others get what only this server has')
  const report = await cluster.drain({
    ...(healthServer === undefined ? {} : { server: healthServer }),
    // No visitor is sent here, so no load balancer has to notice.
    graceMs: 0,
    requestTimeoutMs: 0,
    ...timeout,
    signal: call.stopNow,
  })
  const { disk } = cluster.stats()
  return printEnd(report, disk !== undefined && disk.problem === undefined, terminal)
}

/** The package for the disk is only loaded if it is needed. */
async function storageOf({ disk, memory }: Values<typeof DISK_FLAGS>): Promise<Pick<SessionsOptions, 'storage'>> {
  if (memory !== undefined && disk === undefined) throw new UsageError('--memory needs --disk')
  if (disk === undefined) return {}
  const megabytes = memory === undefined ? 0 : wholeNumberOf('memory', memory, 1, 1_000_000)
  const { diskStorage } = await import('../storage/disk/index.js').catch(async error => {
    // This throws with the remedy if the package is installed, but may not be read or loaded.
    if (!String(error?.code).endsWith('MODULE_NOT_FOUND')) await loadLevel()
    throw new UsageError('--disk needs the package classic-level: npm install classic-level')
  })
  return { storage: diskStorage({ path: disk, memoryMaxBytes: megabytes * 1_000_000 }) }
}

/** Whoever reads this line may stop the server that this one replaces. */
function printWhenReady(cluster: Cluster, clock: Clock, terminal: Terminal): void {
  if (cluster.state !== 'ready') return
  if (cluster.startupProblem !== undefined)
    return void clock.setTimer(POLL_MS, () => printWhenReady(cluster, clock, terminal))
  const { local, hosts } = cluster.channel
  const others = hosts.map(({ name }) => name).join(', ')
  terminal.print(
    `Ready: ${local.name} at ${addressText(local)}, ${others === '' ? 'no other member yet' : `with ${others}`}`,
  )
}

function printMembers(cluster: Cluster, terminal: Terminal): void {
  const print = ({ name, isGuest }: Member, text: string): void => {
    if (isGuest !== true) terminal.print(`${name} ${text}`)
  }
  cluster.on('memberAdded', member => print(member, `at ${addressText(member)} joined`))
  cluster.on('memberDisappeared', (member, reason) => print(member, GONE[reason]))
  cluster.on('memberSilent', member => print(member, 'does not respond'))
  cluster.on('memberAnswers', member => print(member, 'responds again'))
  cluster.on('clockDivergence', ({ name }, aheadMs) => {
    const seconds = Math.round(Math.abs(aheadMs) / 1_000)
    terminal.print(`${name} was refused: its clock is ${seconds} s ${aheadMs > 0 ? 'ahead' : 'behind'}`)
  })
}

function printEnd({ handOverMs, undelivered }: DrainReport, isOnDisk: boolean, terminal: Terminal): ExitCode {
  if (undelivered === 0) {
    terminal.print(`Stopped: nothing is lost (${(handOverMs / 1_000).toFixed(1)} s)`)
    return ExitCode.done
  }
  if (isOnDisk) {
    terminal.print(`Stopped: ${countOf(undelivered, 'session')} may be only on its disk, until it starts again`)
    return ExitCode.done
  }
  terminal.warn(`Stopped: ${countOf(undelivered, 'session')} may be on no other member, and lost`)
  return ExitCode.failed
}

/** It is the same after a restart, and differs from the names of other session servers. */
function nameOn(hostName = 'server'): string {
  const [host = ''] = hostName.split('.')
  return `${host.replace(/[^\w-]/g, '-').slice(0, HOST_LENGTH_MAX)}-{worker}`
}

function healthEndpoint(text: string): Endpoint {
  const address = /^\d+$/.test(text) ? parseAddress(`127.0.0.1:${text}`) : parseAddress(text)
  if (address?.port !== undefined) return { host: address.host, port: address.port }
  throw new UsageError(`--health-port must be a port from 1 to 65535, or ADDRESS:PORT; got ${JSON.stringify(text)}`)
}

async function serveHealth(cluster: Cluster, endpoint: Endpoint): Promise<Server> {
  const ready = readyHandler(cluster)
  const healthServer = createServer((req, res) => {
    if (req.url === '/ready') return ready(req, res)
    res.writeHead(404).end()
  })
  healthServer.listen(endpoint.port, endpoint.host)
  try {
    await once(healthServer, 'listening')
  } catch (cause) {
    throw new ListenError(`Cannot listen on ${addressText(endpoint)} for --health-port`, cause)
  }
  return healthServer
}
