import type { Fleet } from '../../examples/demo/fleet.js'
import type { Change } from '../balancers/balancer.js'
import { haproxy } from '../balancers/haproxy.js'
import { find, RunningBalancer } from '../balancers/running-balancer.js'

/** The balancer in front of the nodes. */
export interface Front {
  readonly name: string
  readonly port: number
  /** How long a draining server must go on serving, until the balancer has noticed. */
  readonly graceMs: number
  stop(): Promise<void>
}

/** HAProxy's health checks, and the time for two of them if a busy server answers each a second late. */
interface Checks {
  readonly changes: readonly Change[]
  readonly graceMs: number
}

export const EXAMPLE_CHECKS: Checks = { changes: [], graceMs: 5_000 }
/** For runs that test the members and not the example. They would spend most of their time waiting for HAProxy. */
export const QUICK_CHECKS: Checks = {
  changes: [['    default-server check inter 1s', '    timeout check 1s\n    default-server check inter 200ms']],
  graceMs: 2_500,
}

/** HAProxy with the file in `examples/balancers`, which repeats no write, or the demo's own balancer, which does. */
export async function startFront(fleet: Fleet, wanted: 'haproxy' | 'demo' | undefined, checks: Checks): Promise<Front> {
  if (wanted !== 'demo' && (wanted === 'haproxy' || find(haproxy))) return startHaproxy(fleet, checks, [])
  await fleet.startBalancer()
  return { name: 'demo', port: fleet.balancerPort, graceMs: checks.graceMs, stop: async () => {} }
}

/**
 * HAProxy in front of three or more servers. It repeats writes that a killed server has not answered, so no client may see an
 * error. If it is not `isSticky`, each request goes to the next server.
 */
export function startRepeating(fleet: Fleet, isSticky: boolean): Promise<Front> {
  const changes: Change[] = haproxy.repeatsWrites === undefined ? [] : [haproxy.repeatsWrites]
  if (!isSticky) changes.push(['    cookie tribeline_route\n', ''])
  return startHaproxy(fleet, QUICK_CHECKS, changes)
}

async function startHaproxy(fleet: Fleet, checks: Checks, changes: readonly Change[]): Promise<Front> {
  const installed = find(haproxy)
  if (installed === undefined) throw new Error('HAProxy is not installed')
  const nodes = fleet.nodes.filter(({ isSessionServer }) => !isSessionServer)
  // The example has three servers.
  const more = nodes.slice(3).map(({ name, httpPort }) => `\n    server ${name} 127.0.0.1:${httpPort} cookie ${name}`)
  const ports = nodes.map(({ httpPort }) => httpPort)
  const running = await RunningBalancer.start(haproxy, installed, ports, [
    ...checks.changes,
    ...changes,
    ['cookie node3', ['cookie node3', ...more].join('')],
  ])
  return {
    name: `haproxy ${installed.version}`,
    port: running.port,
    graceMs: checks.graceMs,
    stop: () => running.stop(),
  }
}
