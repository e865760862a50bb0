import { randomBytes, randomInt } from 'node:crypto'
import { threadId } from 'node:worker_threads'
import type { ExecutionContext } from 'ava'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { patientRuntime, threadMs } from './patient-runtime.js'

const PORTS_PER_FILE = 250
let portCount = randomInt(PORTS_PER_FILE)

/** A port on which a test hears no other test. Each test file runs in a thread, which has its own range. */
export function multicastPort(): number {
  return 10_000 + ((process.pid + threadId) % 40) * PORTS_PER_FILE + (portCount++ % PORTS_PER_FILE)
}

/** Why multicast does not work on this machine. `ava.config.js` finds that out. */
export const MULTICAST_PROBLEM: string | undefined = process.env['TEST_MULTICAST_PROBLEM'] || undefined

/** The membership options with which a member finds these others where multicast does not work. None where it works. */
export function listing(...others: readonly Pick<Cluster, 'channel'>[]): { members?: string[] } {
  return MULTICAST_PROBLEM ? { members: others.map(({ channel }) => `127.0.0.1:${channel.local.port}`) } : {}
}

/** A test, or whatever else ends its members. */
export type Teardown = Pick<ExecutionContext, 'teardown'>

/** Starts members over loopback, in a group of their own. They leave when the test ends. */
export function loopbackGroup(t: Teardown): (name: string, more?: ClusterOptions) => Promise<Cluster> {
  const group = `test-${randomBytes(6).toString('hex')}`
  const port = multicastPort()
  const runtime = patientRuntime()
  const started: Cluster[] = []
  const join = async (name: string, more: ClusterOptions = {}): Promise<Cluster> => {
    const running = more.membership?.service === 'static' ? [] : started.filter(({ state }) => state === 'ready')
    const cluster = await createCluster({
      // Redis goes by the real time, so its members must, too.
      ...(more.sessions?.home === undefined && { runtime }),
      ...more,
      name,
      group,
      membership: { bind: '127.0.0.1', port, ...listing(...running), ...more.membership },
      receiver: { address: '127.0.0.1', port: 0, ...more.receiver },
    })
    t.teardown(() => cluster.leave())
    started.push(cluster)
    return cluster
  }
  if (MULTICAST_PROBLEM === undefined) return join
  // One at a time, because a member can only be listed once it has its port.
  let last: Promise<unknown> = Promise.resolve()
  return (name, more) => {
    const joined = last.then(() => join(name, more))
    last = joined.catch(() => {})
    return joined
  }
}

/** However slow the machine is, `until` takes at most this many times its timeout. */
const STRETCH_MAX = 6

/** Resolves when `holds` returns true, and rejects after `withinMs` on the clock of `patientRuntime`. */
export async function until(holds: () => boolean | Promise<boolean>, withinMs = 30_000): Promise<void> {
  const end = threadMs() + withinMs
  const realEnd = performance.now() + STRETCH_MAX * withinMs
  while (!(await holds())) {
    if (threadMs() > end || performance.now() > realEnd)
      throw new Error(`Not within ${withinMs} ms: ${holds.toString()}`)
    await new Promise(resolve => setTimeout(resolve, 5))
  }
}
