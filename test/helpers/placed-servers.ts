import type { Runtime } from '../../lib/base/runtime/runtime.js'
import type { Cluster, SessionsOptions } from '../../lib/index.js'
import { loopbackGroup, until } from './loopback-cluster.js'

/** Three servers whose sessions lie on two of them. */
export interface PlacedServers {
  /** Holds sessions, and serves clients. */
  readonly holder: Cluster
  /** Holds sessions only. */
  readonly other: Cluster
  /** Serves clients, and holds no sessions. */
  readonly web: Cluster
}

/** Starts them, and waits until they see each other. `more`: further options of the one that holds no sessions. */
export async function placedServers(runtime: Runtime, more: SessionsOptions = {}): Promise<PlacedServers> {
  const join = loopbackGroup({ teardown() {} })
  const start = (name: string, sessions: SessionsOptions): Promise<Cluster> =>
    join(name, { runtime, sessions: { manager: 'backup', location: name, ...sessions } })
  const [holder, other, web] = await Promise.all([
    start('holder', {}),
    start('other', {}),
    start('web', { weight: 0, ...more }),
  ])
  await until(() => [holder, other, web].every(({ members }) => members.length === 2))
  return { holder, other, web }
}
