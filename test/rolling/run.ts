import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { audit } from '../../examples/demo/audit.js'
import { Fleet } from '../../examples/demo/fleet.js'
import { Load } from '../../examples/demo/load.js'
import { type CartState, type NodeConfig, ROUTE_COOKIE } from '../../examples/demo/protocol.js'
import type { DrainReport } from '../../lib/index.js'
import { LOAD } from '../helpers/demo-clients.js'
import { EXAMPLE_CHECKS, type Front, QUICK_CHECKS, startFront } from './front.js'
import { buildOld, NoHistoryError } from './old-build.js'
import { PlacedGroup } from './placement.js'
import { LAST_RELEASE } from './releases.js'
import { beginVisits, endVisits, held, type Visit } from './sessions.js'

const NODES = ['node1', 'node2', 'node3']
const VISITS = 30
const BACK_WITHIN_MS = 10_000

const usage = `npm run rolling -- [--releases|--encrypt|--secrets|--managers] [--balancer haproxy|demo] [--sessions N]
  Restarts three servers one by one, by drain and a new process, under load. One line of JSON per run; status 1 if a client
  saw an error, or a session or an acknowledged write is missing anywhere.
  --releases  from ${LAST_RELEASE.version} to this build and back, with delta and with backup
  --encrypt   from clear text to a secret and back
  --secrets   from one secret to the next, which also signs the cookies
  --managers  from all sessions on every server to two servers for each, and back
  --placement each session lies on two of the servers (--nodes N, 3 to 16, default 8). Half of them are killed one after the
              other, all are restarted, and half are stopped. With --not-sticky, each request goes to another server
  --servers   three session servers hold all sessions. Each is killed, and then all servers in front of them at once
  --balancer  what stands in front (default: HAProxy if it is installed, else the demo's)
  --sessions  clients, each with its own session (default 200)`

/** What all nodes run after a rolling restart. */
interface Stage {
  readonly name: string
  /** The `server.js` that they run. Default: the one of this build. */
  readonly program?: string
  /** What their configuration has other than usual. */
  readonly config?: Partial<NodeConfig>
}

const CURRENT: Stage = { name: 'this' }

const CLEAR: Stage = { name: 'clear text' }
const BOTH: Stage = { name: 'both', config: { encryption: { secret: 'the first of two secrets', plain: 'accept' } } }
const ENCRYPTED: Stage = { name: 'encrypted', config: { encryption: { secret: 'the first of two secrets' } } }

const DELTA: Stage = { name: 'delta' }
const BACKUP: Stage = { name: 'backup', config: { placement: { manager: 'backup' } } }

/** Cookies are signed with keys that follow from the secrets. */
function withSecrets(...secret: readonly string[]): Stage {
  return { name: secret.join(', '), config: { secret: undefined, encryption: { secret } } }
}

const [ONE, TWO] = ['the first of two secrets', 'the second of two secrets'] as const

/** What the clients saw while the nodes changed from one stage to the next. */
interface Roll {
  readonly to: string
  readonly ms: number
  /** The reports of the drained nodes. */
  readonly drains: readonly DrainReport[]
}

async function main(): Promise<boolean> {
  const { values } = parseArgs({
    options: {
      releases: { type: 'boolean', default: false },
      encrypt: { type: 'boolean', default: false },
      secrets: { type: 'boolean', default: false },
      managers: { type: 'boolean', default: false },
      placement: { type: 'boolean', default: false },
      servers: { type: 'boolean', default: false },
      'not-sticky': { type: 'boolean', default: false },
      nodes: { type: 'string', default: '8' },
      balancer: { type: 'string' },
      sessions: { type: 'string', default: '200' },
    },
  })
  const { balancer } = values
  if (balancer !== undefined && balancer !== 'haproxy' && balancer !== 'demo') throw new Error(usage)
  const sessions = Number(values.sessions)
  if (!Number.isInteger(sessions) || sessions < 1 || sessions > 5_000) throw new Error(usage)
  const nodes = Number(values.nodes)
  if (!Number.isInteger(nodes) || nodes < 3 || nodes > 16) throw new Error(usage)
  if (values.placement || values.servers) return place(values.servers ? 0 : nodes, sessions, !values['not-sticky'])
  if (values.encrypt) return roll([CLEAR, BOTH, ENCRYPTED, BOTH, CLEAR], sessions, balancer)
  if (values.secrets) {
    return roll([withSecrets(ONE), withSecrets(ONE, TWO), withSecrets(TWO, ONE), withSecrets(TWO)], sessions, balancer)
  }
  if (values.managers) return roll([DELTA, BACKUP, DELTA], sessions, balancer)
  if (!values.releases) return roll([CURRENT, CURRENT], sessions, balancer, EXAMPLE_CHECKS)
  try {
    return await rollReleases(sessions, balancer)
  } catch (error) {
    if (!(error instanceof NoHistoryError)) throw error
    console.log(`SKIP ${error.message}`)
    return true
  }
}

/** Upgrades from the last release and rolls back to it, once with each manager. */
async function rollReleases(sessions: number, balancer: 'haproxy' | 'demo' | undefined): Promise<boolean> {
  const old = { name: LAST_RELEASE.version, program: `${await buildOld(LAST_RELEASE.commit)}/examples/demo/server.js` }
  const builds: Stage[] = [old, CURRENT, old]
  let hasPassed = true
  for (const manager of [DELTA, BACKUP]) {
    const stages = builds.map(build => ({ ...manager, ...build, name: `${build.name}, ${manager.name}` }))
    if (!(await roll(stages, sessions, balancer))) hasPassed = false
  }
  return hasPassed
}

/** Starts all nodes in the first stage and rolls them to each of the next ones. */
async function roll(
  stages: readonly Stage[],
  sessions: number,
  balancer: 'haproxy' | 'demo' | undefined,
  checks = QUICK_CHECKS,
): Promise<boolean> {
  const startedAt = Date.now()
  const fleet = new Fleet(NODES, 'applied')
  endWith(fleet)
  let front: Front | undefined
  let load: Load | undefined
  try {
    for (const name of NODES) await fleet.start(name, stages[0]?.program, stages[0]?.config)
    front = await startFront(fleet, balancer, checks)
    load = new Load(front.port, sessions, LOAD)
    load.start()
    await load.allStarted()
    const kept: Visit[] = [...(await beginVisits(front.port, VISITS))]
    const ended: Visit[] = []
    const rolls: Roll[] = []
    for (const stage of stages.slice(1)) {
      const rolled = await rollTo(stage, fleet, front, async () => {
        // These sessions begin and end while both stages are running.
        const visits = await beginVisits((front as Front).port, VISITS)
        kept.push(...visits.slice(VISITS / 2))
        ended.push(...visits.slice(0, VISITS / 2))
        await endVisits((front as Front).port, visits.slice(0, VISITS / 2))
      })
      rolls.push(rolled)
    }
    await load.stop()
    const checked = await audit(fleet.nodes, load.clients)
    const keptHeld = await held(fleet.nodes, kept)
    const endedHeld = await held(fleet.nodes, ended)
    const { figures, reasons } = load
    const violations = found({
      errors: figures.clientErrors,
      staleReads: figures.staleReads,
      lostSessions: figures.lostSessions + checked.lostSessions,
      lostWrites: figures.lostWrites + checked.lostWrites,
      unequalCopies: checked.unequal,
      lostIdleSessions: kept.length - Math.min(...keptHeld),
      revivedSessions: Math.max(...endedHeld),
      undelivered: rolls.flatMap(({ drains }) => drains).reduce((sum, report) => sum + report.undelivered, 0),
      connectionsCut: rolls.flatMap(({ drains }) => drains).reduce((sum, report) => sum + report.connectionsCut, 0),
    })
    const result = {
      balancer: front.name,
      sessions,
      idleSessions: kept.length,
      endedSessions: ended.length,
      requests: figures.requests,
      rolls: rolls.map(({ to, ms, drains }) => ({ to, ms, handOverMs: drains.map(report => report.handOverMs) })),
      ms: Date.now() - startedAt,
      reasons: Object.fromEntries(reasons),
      failures: load.failures,
      violations,
    }
    console.log(JSON.stringify(result))
    return Object.keys(violations).length === 0
  } finally {
    await load?.stop()
    await front?.stop()
    await fleet.stop()
  }
}

/** Servers that hold only a part of the sessions. `nodes`: how many; 0: three session servers, and three in front of them. */
async function place(nodes: number, sessions: number, isSticky: boolean): Promise<boolean> {
  const names = Array.from({ length: nodes || 3 }, (_, index) => `node${index + 1}`)
  const sessionServers = nodes === 0 ? ['store1', 'store2', 'store3'] : []
  const fleet = new Fleet(names, 'applied', { placement: { manager: 'backup' }, sessionServers })
  endWith(fleet)
  try {
    const startedAt = Date.now()
    const { counts, ...outcome } = await PlacedGroup.run(fleet, sessions, isSticky, async group => {
      if (nodes === 0) {
        await group.killAndStartEach(sessionServers)
        return await group.replaceAll(names)
      }
      const half = names.slice(nodes / 2)
      await group.killEach(half)
      await group.start(half)
      await group.restartEach(names)
      await group.drainEach(half)
    })
    const violations = found(counts)
    console.log(JSON.stringify({ nodes, sessions, isSticky, ...outcome, ms: Date.now() - startedAt, violations }))
    return Object.keys(violations).length === 0
  } finally {
    await fleet.stop()
  }
}

/** Replaces one node after the other: drains it, starts a new process, and waits for requests. `amid` runs after the first. */
async function rollTo(stage: Stage, fleet: Fleet, { port, graceMs }: Front, amid: () => Promise<void>): Promise<Roll> {
  const startedAt = Date.now()
  const drains: DrainReport[] = []
  const note = (_name: string, report: DrainReport): void => void drains.push(report)
  fleet.on('drained', note)
  for (const [index, name] of NODES.entries()) {
    fleet.drain(name, graceMs)
    await delay(graceMs)
    await fleet.leave(name)
    await fleet.start(name, stage.program, stage.config)
    await servesAgain(port, name)
    if (index === 0) await amid()
  }
  fleet.off('drained', note)
  return { to: stage.name, ms: Date.now() - startedAt, drains }
}

/** Resolves when a request with the node's route reaches it through the balancer. */
async function servesAgain(port: number, name: string): Promise<void> {
  for (const deadline = Date.now() + BACK_WITHIN_MS; ;) {
    const headers = { cookie: `${ROUTE_COOKIE}=${name}`, connection: 'close' }
    const response = await fetch(`http://127.0.0.1:${port}/session`, { headers })
    const state = response.ok ? ((await response.json()) as CartState) : undefined
    if (state?.node === name) return
    if (Date.now() > deadline) throw new Error(`The balancer does not send anything to ${name}`)
    await delay(100)
  }
}

function found(counts: Readonly<Record<string, number>>): Readonly<Record<string, number>> {
  return Object.fromEntries(Object.entries(counts).filter(([, count]) => count !== 0))
}

function endWith(fleet: Fleet): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => {
      fleet.killAll()
      process.exit(1)
    })
  }
}

try {
  process.exitCode = (await main()) ? 0 : 1
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 1
}
