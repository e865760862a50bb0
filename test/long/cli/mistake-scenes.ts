import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import type { ExecutionContext } from 'ava'
import { freePort } from '../../../examples/demo/free-port.js'
import { readyAnswer } from '../../../lib/http/index.js'
import { type ClusterOptions, createCluster } from '../../../lib/index.js'
import { fasterRuntime } from '../../helpers/faster-runtime.js'
import { until } from '../../helpers/loopback-cluster.js'
import { runScript } from '../../helpers/run-script.js'
import { command, runHere, secretFile } from '../../integration/cli-helpers.js'
import { settled } from '../../simulation/counters.js'
import { Rollout, type TOPOLOGIES } from '../../simulation/rollout.js'

/** What the three sources say about the member `new1`. */
export interface Said {
  /** One line for each warning: `CODE: message`. */
  readonly warnings: string
  /** The body of `/ready`. */
  readonly ready: string
  /** The output of `doctor --json`, which has run on the member's host and with its options. */
  readonly doctor: string
}

/** Makes a mistake. A scene in real time waits until `isFinal` accepts what the member says. */
export type Scene = (t: ExecutionContext, isFinal: (said: Omit<Said, 'doctor'>) => boolean) => Promise<Said>

/** Longer than all timeouts of a start together. */
const SETTLE_MS = 60_000
const SPEED = 4

/** Starts `old` and then `new1` in the simulator, unless `arrange` has done so. `arrange` makes the mistake. */
export function simulated(
  arrange: (group: Rollout) => unknown,
  topology: (typeof TOPOLOGIES)[number] = 'delta',
): Scene {
  return async t => {
    const group = new Rollout(topology)
    const { sim } = group
    group.listed = ['old', 'new1']
    await arrange(group)
    if (sim.lives.length === 0) for (const name of group.listed) await sim.started(name)
    await sim.run(SETTLE_MS)
    const warnings = group.log.flatMap(line => /^\w+ warn TRIBELINE_(.*)/.exec(line)?.[1] ?? []).join('\n')
    const ready = readyAnswer(sim.node('new1')).body
    const options = { membership: { dns: 'shop:4000' }, ...group.options, ...group.faults.options }
    const { terminal } = await settled(sim, runHere(doctorFor(t, options), group.runtimeOf('new1')), SETTLE_MS)
    return { warnings, ready, doctor: terminal.printed.join('') }
  }
}

/** Starts something that listens on 127.0.0.1, and returns its port. */
export type Listed = (t: ExecutionContext) => Promise<number>

export function server(create: () => Server): Listed {
  return async t => {
    const sockets = new Set<Socket>()
    const listener = create().on('connection', socket => sockets.add(socket.on('error', () => {})))
    await once(listener.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => {
      listener.close()
      for (const socket of sockets) socket.destroy()
    })
    return (listener.address() as AddressInfo).port
  }
}

export function member(security: ClusterOptions = {}): Listed {
  return async t => {
    const cluster = await createCluster({
      ...security,
      name: 'old',
      membership: { service: 'static', members: [] },
      receiver: { address: '127.0.0.1', port: 0 },
      replication: { joinTimeoutMs: 0 },
    })
    t.teardown(() => cluster.leave())
    return cluster.channel.local.port
  }
}

/** Starts a member that lists a real port. The simulator has neither TLS nor other servers. */
export function listing(listed: Listed, security: ClusterOptions = {}): Scene {
  return async (t, isFinal) => {
    const options = { ...security, ...onLoopback(await listed(t), await freePort()) }
    const lines: string[] = []
    const warn = ({ code }: { code?: string }, message: string): void =>
      void lines.push(`${code?.replace('TRIBELINE_', '')}: ${message}`)
    const logger = { info() {}, warn, error: warn }
    const cluster = await createCluster({ ...options, name: 'new1', logger, runtime: fasterRuntime(SPEED) })
    t.teardown(() => cluster.leave())
    const doctor = doctorProcess(t, options)
    const current = (): Omit<Said, 'doctor'> => ({ warnings: lines.join('\n'), ready: readyAnswer(cluster).body })
    let said = current()
    // After a timeout, the assertions show what was said instead.
    await until(() => isFinal((said = current()))).catch(() => {})
    return { ...said, doctor: await doctor }
  }
}

/** Runs a server in production, in a process of its own. By default, nothing listens at the address that it lists. */
export function inProcess(env: NodeJS.ProcessEnv, own: ClusterOptions, listed: Listed = () => freePort()): Scene {
  return async t => {
    const options: ClusterOptions = {
      ...onLoopback(await listed(t), await freePort()),
      replication: { joinTimeoutMs: 0, discoveryTimeoutMs: 500 },
      persist: false,
      ...own,
    }
    const script = `import { setTimeout } from 'node:timers/promises'
      import { readyAnswer } from 'tribeline/http'
      const cluster = await createCluster(${JSON.stringify(options)})
      while (cluster.startupProblem?.reason === 'discovering') await setTimeout(10)
      console.log(readyAnswer(cluster).body)`
    const { stdout, stderr } = await runScript(script, { NODE_ENV: 'production', TRIBELINE_MODE: '', ...env })
    const warnings = [...stderr.matchAll(/\[TRIBELINE_(\w+)\] Warning(.*)/g)].map(([, code, text]) => `${code}${text}`)
    return { warnings: warnings.join('\n'), ready: stdout, doctor: await doctorProcess(t, options, env) }
  }
}

function onLoopback(listed: number, port: number): ClusterOptions {
  return {
    membership: { service: 'static', members: [`127.0.0.1:${listed}`] },
    receiver: { address: '127.0.0.1', port },
  }
}

async function doctorProcess(t: ExecutionContext, options: ClusterOptions, env?: NodeJS.ProcessEnv): Promise<string> {
  const doctor = command(t, doctorFor(t, options), env)
  await doctor.ended
  return doctor.output()
}

function doctorFor(t: ExecutionContext, { group, secret, tls, membership, receiver }: ClusterOptions): string[] {
  const flags = {
    group,
    'secret-file': secret && secretFile(t, String(secret)),
    'tls-key': tls?.key,
    'tls-cert': tls?.cert,
    'tls-ca': tls?.ca,
    member: membership?.members,
    dns: membership?.dns,
    address: receiver?.address,
    port: receiver?.port,
  }
  const given = Object.entries(flags).filter(([, value]) => value !== undefined)
  return ['doctor', '--json', ...given.flatMap(([name, value]) => [`--${name}`, String(value)])]
}
