import { randomBytes, randomInt } from 'node:crypto'
import { threadId } from 'node:worker_threads'
import type { ExecutionContext } from 'ava'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { patientRuntime } from './patient-runtime.js'

const PORTS_PER_FILE = 250
let portCount = randomInt(PORTS_PER_FILE)

/** A port on which a test hears no other test. Each test file runs in a thread, which has its own range. */
export function multicastPort(): number {
  return 10_000 + ((process.pid + threadId) % 40) * PORTS_PER_FILE + (portCount++ % PORTS_PER_FILE)
}

/** A test, or whatever else ends its members. */
export type Teardown = Pick<ExecutionContext, 'teardown'>

/** Starts members over loopback, in a group of their own. They leave when the test ends. */
export function loopbackGroup(t: Teardown): (name: string, more?: ClusterOptions) => Promise<Cluster> {
  const group = `test-${randomBytes(6).toString('hex')}`
  const port = multicastPort()
  const runtime = patientRuntime()
  return async (name, more = {}) => {
    const cluster = await createCluster({
      // Redis goes by the real time, so its members must, too.
      ...(more.sessions?.home === undefined && { runtime }),
      ...more,
      name,
      group,
      membership: { bind: '127.0.0.1', port, ...more.membership },
      receiver: { address: '127.0.0.1', port: 0, ...more.receiver },
    })
    t.teardown(() => cluster.leave())
    return cluster
  }
}

/** Resolves when `holds` returns true, and rejects after `withinMs`. */
export async function until(holds: () => boolean | Promise<boolean>, withinMs = 30_000): Promise<void> {
  const end = performance.now() + withinMs
  while (!(await holds())) {
    if (performance.now() > end) throw new Error(`Not within ${withinMs} ms: ${holds.toString()}`)
    await new Promise(resolve => setTimeout(resolve, 5))
  }
}
