import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { DrainReport } from 'tribeline'
import { FREE_PORT_MIN, freePort, freePorts, PORT_MAX, PORT_MIN } from './free-port.js'
import {
  AUTO_BIND,
  type NodeCommand,
  type NodeConfig,
  type NodeMessage,
  type NodeRow,
  type NodeStatus,
  type Target,
} from './protocol.js'
import { waitFor } from './within.js'

/** Far more than a start takes on a busy machine. */
const READY_WITHIN_MS = 120_000
/** Longer than a graceful shutdown can take. */
const EXIT_WITHIN_MS = 60_000
const GRACE_MS = 4_000
const SERVER = fileURLToPath(new URL('server.js', import.meta.url))

/** One server process, as the main process knows it. */
export interface NodeHandle {
  readonly name: string
  /** Whether it only holds sessions, and serves no clients. */
  readonly isSessionServer: boolean
  state: NodeRow['state']
  child?: ChildProcess
  status?: NodeStatus
  httpPort: number
  ajpPort: number | undefined
  debugPort: number
}

/** How long a start took, in milliseconds. */
export interface StartFigures {
  /** From the fork to ready: loading the program included. */
  readonly fromForkMs: number
  /** From the call of `createCluster` to joined with the state transfer done. */
  readonly fromJoinMs: number
  /** Sessions held when ready. */
  readonly sessions: number
}

/** What servers of a fleet can have besides their names. */
export interface FleetOptions {
  readonly servesAjp?: boolean
  /** Which servers hold which sessions. Default: each holds all. */
  readonly placement?: NodeConfig['placement']
  readonly database?: NodeConfig['database']
  readonly rebalances?: boolean
  /** Names of further processes, which serve no clients. With `placement`, they hold all sessions, and the others none. */
  readonly sessionServers?: readonly string[]
}

/** Events: `disappeared` (observer, member, at), `drained` (name). */
interface FleetEvents {
  drained: [name: string, report: DrainReport]
  disappeared: [observer: string, member: string, at: number]
}

/** All child processes of one demo: servers and the balancer. Ends them by pid, whatever happens. */
export class Fleet extends EventEmitter<FleetEvents> {
  readonly nodes: readonly NodeHandle[]
  balancerPort = 0
  #balancer: ChildProcess | undefined
  readonly #servesAjp: boolean
  #shared: Omit<NodeConfig, 'name' | 'httpPort' | 'ajpPort'>

  constructor(names: readonly string[], ack: NodeConfig['ack'], options: FleetOptions = {}) {
    super()
    const { servesAjp = false, placement, database, rebalances = false, sessionServers = [] } = options
    this.#servesAjp = servesAjp
    this.nodes = [...sessionServers, ...names].map(name => ({
      name,
      isSessionServer: sessionServers.includes(name),
      state: 'down',
      httpPort: 0,
      ajpPort: undefined,
      debugPort: 0,
    }))
    this.#shared = {
      group: `demo-${randomBytes(6).toString('hex')}`,
      multicastPort: randomInt(PORT_MIN, PORT_MAX),
      receiverPort: randomInt(PORT_MIN, FREE_PORT_MIN - AUTO_BIND),
      secret: randomBytes(32).toString('hex'),
      ack,
      placement,
      database,
      rebalances,
    }
    process.on('exit', () => this.killAll())
  }

  /** Names of the nodes that answer. */
  get up(): readonly string[] {
    return this.nodes.filter(node => node.state === 'up').map(node => node.name)
  }

  node(name: string): NodeHandle {
    const node = this.nodes.find(candidate => candidate.name === name)
    if (!node) throw new Error(`There is no node ${name}`)
    return node
  }

  /** Makes the servers find each other by a list of addresses, and returns that list. Call it before the first one starts. */
  async listMembers(): Promise<readonly string[]> {
    // Each server takes the first of these ports that is free.
    const receiverPort = await freePorts(this.nodes.length)
    const members = this.nodes.map((_, at) => `127.0.0.1:${receiverPort + at}`)
    this.#shared = { ...this.#shared, receiverPort, members }
    return members
  }

  /** Starts the balancer and waits for its port. It tries the next server if one does not answer within `timeoutMs`. */
  async startBalancer(timeoutMs = 2_000): Promise<void> {
    const child = fork(fileURLToPath(new URL('balancer.js', import.meta.url)), [String(timeoutMs)])
    this.#balancer = child
    const port = new Promise<number>((resolve, reject) => {
      child.once('exit', () => reject(new Error('The balancer ended')))
      child.once('message', resolve)
    })
    this.balancerPort = await waitFor('the balancer to listen', READY_WITHIN_MS, port)
    this.#tellBalancer()
  }

  /**
   * Starts a server process; resolves when it has joined, holds the sessions, and the balancer knows of it.
   *
   * @param program Another build's `server.js`. Default: this one's.
   * @param changes What this server's configuration has other than that of the fleet.
   */
  async start(name: string, program: string = SERVER, changes: Partial<NodeConfig> = {}): Promise<StartFigures> {
    const node = this.node(name)
    if (node.state !== 'down') throw new Error(`${name} is ${node.state}`)
    if (node.httpPort === 0 && !node.isSessionServer) node.httpPort = await freePort()
    if (this.#servesAjp) node.ajpPort ??= await freePort()
    const forkedAt = Date.now()
    const config: NodeConfig = {
      name,
      httpPort: node.httpPort || undefined,
      ajpPort: node.ajpPort,
      ...this.#shared,
      placement: this.#placementOf(node),
      ...changes,
    }
    const child = fork(program, [JSON.stringify(config)])
    node.child = child
    node.state = 'starting'
    const ready = await waitFor(
      `${name} to join and copy the sessions`,
      READY_WITHIN_MS,
      this.#ready(node, child),
    ).catch(error => {
      child.kill('SIGKILL')
      throw error
    })
    node.debugPort = ready.debugPort
    node.state = 'up'
    this.#tellBalancer()
    return {
      fromForkMs: ready.readyAt - forkedAt,
      fromJoinMs: ready.readyAt - ready.joinStartedAt,
      sessions: ready.sessions,
    }
  }

  /** Starts all servers at once, the session servers first. */
  async startAll(): Promise<void> {
    for (const first of [true, false]) {
      const nodes = this.nodes.filter(({ isSessionServer }) => isSessionServer === first)
      await Promise.all(nodes.map(({ name }) => this.start(name)))
    }
  }

  /** Kills a server without warning and says when; the balancer is not told. */
  kill(name: string): number {
    const node = this.node(name)
    const killedAt = Date.now()
    node.child?.kill('SIGKILL')
    return killedAt
  }

  /** Begins a planned stop. `/ready` answers 503, and the server goes on serving for `graceMs`. */
  drain(name: string, graceMs: number = GRACE_MS): void {
    this.node(name).child?.send({ type: 'drain', graceMs } satisfies NodeCommand, () => {})
  }

  /** Stops a server without a grace period, unless it drains already, and waits for its end. */
  async leave(name: string): Promise<void> {
    this.node(name).child?.send({ type: 'leave' } satisfies NodeCommand, () => {})
    await this.exited(name)
  }

  /** Resolves when the process of a server has ended. */
  async exited(name: string): Promise<void> {
    const { child } = this.node(name)
    if (child) await waitFor(`${name} to exit`, EXIT_WITHIN_MS, once(child, 'exit'))
  }

  /** Suspends a process with SIGSTOP, until `thaw`. */
  freeze(name: string): void {
    const node = this.node(name)
    node.child?.kill('SIGSTOP')
    node.state = 'frozen'
  }

  /** Lets a frozen process go on. */
  thaw(name: string): void {
    const node = this.node(name)
    node.child?.kill('SIGCONT')
    node.state = 'up'
  }

  rows(): readonly NodeRow[] {
    return this.nodes.map(({ name, state, child, status }) => ({ name, state, pid: child?.pid, ...status }))
  }

  /** Ends all processes. A graceful shutdown would wait in vain for a server that takes the sessions. */
  async stop(): Promise<void> {
    this.killAll()
    await Promise.all(this.nodes.map(({ name }) => this.exited(name)))
  }

  /** Kills every child by its pid; safe to call at any time. */
  killAll(): void {
    // Otherwise the last servers would have time to report the death of the first.
    if (process.platform !== 'win32') for (const { child } of this.nodes) child?.kill('SIGSTOP')
    for (const { child } of this.nodes) child?.kill('SIGKILL')
    this.#balancer?.kill('SIGKILL')
  }

  #placementOf({ isSessionServer }: NodeHandle): NodeConfig['placement'] {
    const { placement } = this.#shared
    const hasSessionServers = this.nodes.some(node => node.isSessionServer)
    return placement && hasSessionServers && !isSessionServer ? { ...placement, weight: 0 } : placement
  }

  #ready(node: NodeHandle, child: ChildProcess): Promise<Extract<NodeMessage, { type: 'ready' }>> {
    return new Promise((resolve, reject) => {
      child.on('message', (message: NodeMessage) => {
        if (message.type === 'ready') resolve(message)
        else if (message.type === 'failed') reject(new Error(`${node.name}: ${message.reason}`))
        else this.#heard(node, message)
      })
      child.once('exit', (code, signal) => {
        if (node.child === child) {
          node.state = 'down'
          delete node.child
          delete node.status
        }
        reject(new Error(`${node.name} ended with ${signal ?? code}`))
      })
    })
  }

  #heard(node: NodeHandle, message: NodeMessage): void {
    if (message.type === 'drained') this.emit('drained', node.name, message.report)
    if (message.type === 'memberDisappeared') this.emit('disappeared', node.name, message.member, message.at)
    if (message.type !== 'status') return
    const { type: _, ...status } = message
    node.status = status
  }

  #tellBalancer(): void {
    const targets = this.nodes.flatMap<Target>(({ name, httpPort: port }) => (port > 0 ? [{ name, port }] : []))
    if (this.#balancer?.connected) this.#balancer.send(targets, () => {})
  }
}
