import { setMaxListeners } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { freePort } from '../../examples/demo/free-port.js'
import type { RebalanceStats } from '../../lib/index.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { SEED } from '../helpers/seed.js'
import type { Balancer, Change } from './balancer.js'
import { CounterClient, disconnect } from './counter-client.js'
import { CounterNodes } from './counter-nodes.js'
import { haproxy } from './haproxy.js'
import { type Installed, RunningBalancer } from './running-balancer.js'

/** The longest pause between two requests of a client is so many milliseconds for each client, so the load stays the same. */
const PAUSE_MS = 13
/** Plus twice the longest pause. */
const FITS_WITHIN_MS = 80_000
const LOOK_MS = 250
const NEW_CLIENTS = 100
/** HAProxy asks the servers within this time. */
const AGENT_MS = 2_000
const WEIGHTS = { node1: 1, node2: 1, node3: 2, node4: 1 }
type Name = keyof typeof WEIGHTS
const NAMES = Object.keys(WEIGHTS) as Name[]

/** What the run took, and what clients noticed. */
export interface RebalanceOutcome {
  /** Until the clients, which the load balancer had spread evenly, followed the weights. */
  readonly weightsMs: number
  /** Until a new server had its share. */
  readonly newServerMs: number
  /** Until then, the median time of a response, and of the first one from another server. */
  readonly medianMs: number
  readonly afterMoveMs: number
  /** Until the shares followed the weights again after a server had become slow. */
  readonly slowServerMs: number
  /** Clients of each server in the end, and its weight in percent. */
  readonly end: readonly string[]
  /** Of 100 new clients, so many went to the slow server. Only HAProxy asks for weights. */
  readonly newOnSlow: number | undefined
  readonly requests: number
  readonly moved: number
  readonly errors: readonly string[]
}

/**
 * Clients that count in their sessions, behind a load balancer with its example. First the servers' weights take effect, then
 * another server starts, then one becomes slow. In the end new clients come through an HAProxy that asks for the weights.
 */
export async function rebalance(
  balancer: Balancer,
  installed: Installed,
  how: 'cookie' | 'redirect',
  clients: number,
): Promise<RebalanceOutcome> {
  const ports = await Promise.all(NAMES.map(freePort))
  const agentPorts = await Promise.all(NAMES.map(freePort))
  // The examples have three servers.
  const fourth = balancer.fourth?.(ports) ?? []
  const options: Parameters<typeof CounterNodes.start>[1] = {
    ...{ ack: 'applied', delayMs: 0, catchUpMs: 250, hasToken: true, routing: 'cookie' },
    each(name: string) {
      const at = NAMES.indexOf(name as Name)
      return {
        httpPort: ports[at],
        rebalance: { how, weight: WEIGHTS[name as Name], agentPort: agentPorts[at] as number },
      }
    },
  }
  const nodes = await CounterNodes.start(NAMES.slice(0, -1), options)
  const started = [nodes]
  const counters = async (): Promise<RebalanceStats[]> =>
    (await Promise.all(started.map(each => each.rebalancing()))).flat()
  const front = await RunningBalancer.start(balancer, installed, ports, fourth)
  const crowd = new Crowd(front.port, clients)
  try {
    const weightsMs = await crowd.fits(counters)
    started.push(await CounterNodes.start(NAMES.slice(-1), options, nodes))
    const newServerMs = await crowd.fits(counters)
    const times = { medianMs: median(crowd.times), afterMoveMs: median(crowd.timesAfterMove) }
    nodes.slow('node1')
    const slowServerMs = await crowd.fits(counters, ([node1]) => (node1?.weight ?? 0) <= 50)
    const asking = NAMES.map((_, at) => {
      const line = serverLine(ports, at)
      return [line, `${line} weight 50 agent-check agent-inter 500 agent-port ${agentPorts[at]}`] as const
    })
    const newOnSlow =
      balancer === haproxy ? await newClients(installed, ports, [...fourth, ...asking], 'node1') : undefined
    const end = await counters()
    return {
      ...{ weightsMs, newServerMs, ...times, slowServerMs, newOnSlow },
      end: NAMES.map((name, at) => `${name} ${crowd.clientsOf(name)} (${end[at]?.weight} %)`),
      moved: end.reduce((sum, { movedAway }) => sum + movedAway, 0),
      ...{ requests: crowd.requests, errors: crowd.errors },
    }
  } finally {
    await crowd.leave()
    await front.stop()
    for (const each of started) await each.stop()
  }
}

function median(values: readonly number[]): number {
  return Math.round(values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0)
}

/** As in `haproxy.cfg`. */
function serverLine(ports: readonly number[], at: number): string {
  return `server ${NAMES[at]} 127.0.0.1:${ports[at]} cookie ${NAMES[at]}`
}

/** How many of 100 new clients an HAProxy with these changes sends to a server. */
async function newClients(
  installed: Installed,
  ports: readonly number[],
  changes: readonly Change[],
  name: Name,
): Promise<number> {
  const front = await RunningBalancer.start(haproxy, installed, ports, changes)
  try {
    await delay(AGENT_MS)
    const { port } = front
    const first = await Promise.all(Array.from({ length: NEW_CLIENTS }, () => new CounterClient().ask(port, 'POST')))
    return first.filter(({ node }) => node === name).length
  } finally {
    await front.stop()
  }
}

/** Clients that ask again and again, each with a counter in its session. */
class Crowd {
  requests = 0
  readonly times: number[] = []
  readonly timesAfterMove: number[] = []
  readonly errors: string[] = []
  readonly #port: number
  readonly #pauseMs: number
  readonly #nodes: string[] = []
  readonly #leaving = new AbortController()
  readonly #running: Promise<void>[]

  constructor(port: number, clients: number) {
    this.#port = port
    this.#pauseMs = clients * PAUSE_MS
    setMaxListeners(0, this.#leaving.signal)
    this.#running = Array.from({ length: clients }, (_, at) => this.#run(at))
  }

  clientsOf(name: string): number {
    return this.#nodes.filter(node => node === name).length
  }

  /** Resolves with the time until each server has its share of the clients, by 5 % or one, and `isReady`. */
  async fits(
    counters: () => Promise<RebalanceStats[]>,
    isReady: (servers: readonly RebalanceStats[]) => boolean = () => true,
  ): Promise<number> {
    for (const start = performance.now(); ; await delay(LOOK_MS)) {
      const servers = await counters()
      const weights = servers.reduce((sum, { weight }) => sum + weight, 0)
      const isGood = servers.every(({ weight }, at) => {
        const share = (this.#running.length * weight) / weights
        return Math.abs(this.clientsOf(NAMES[at] as Name) - share) <= Math.max(1, 0.05 * share)
      })
      const ms = Math.round(performance.now() - start)
      if (isGood && isReady(servers)) return ms
      if (ms < FITS_WITHIN_MS + 2 * this.#pauseMs) continue
      const now = servers.map(({ weight }, at) => `${this.clientsOf(NAMES[at] as Name)} with weight ${weight}`)
      throw new Error(`After ${ms} ms the servers still have these clients: ${now.join(', ')}`)
    }
  }

  async leave(): Promise<void> {
    this.#leaving.abort()
    await Promise.all(this.#running)
    disconnect()
  }

  async #run(at: number): Promise<void> {
    const client = new CounterClient()
    const random = new SimRandom(`${SEED} ${at}`)
    const { signal } = this.#leaving
    for (let written = 0; !signal.aborted;) {
      const writes = written === 0 || random.chance(0.5)
      const start = performance.now()
      try {
        const { node, n, stale } = await client.ask(this.#port, writes ? 'POST' : 'GET')
        if (writes) written++
        if (n !== written || stale) this.errors.push(`${node} shows ${n} in place of ${written}`)
        const ms = performance.now() - start
        this.times.push(ms)
        if (written > 1 && node !== this.#nodes[at]) this.timesAfterMove.push(ms)
        this.#nodes[at] = node
      } catch (error) {
        this.errors.push(String(error))
      }
      this.requests++
      await delay(random.fraction() * this.#pauseMs, undefined, { signal }).catch(() => {})
    }
  }
}
