import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { diskStorage } from '../../lib/backends/embedded/disk/index.js'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { SessionHost } from '../../lib/web/http/requests/session-host.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import type { EmbeddedSetUp } from './set-ups.js'

/** Where the sessions lie while a suite runs. */
export interface SessionPlace {
  /** One or two members with the same sessions: `node1` and `node2`. They end with the test. */
  members(t: ExecutionContext, count: 1 | 2): Promise<[SessionHost, SessionHost]>
}

/** Session managers without a cluster. */
export const inMemory: SessionPlace = {
  async members(_t, count) {
    const one = oneManager()
    return count === 1 ? [one, one] : twoManagers()
  },
}

/** Members of a set-up, with real sockets and disks. */
export function placeOf({ kind, servers, isDurable, sessionsOf }: EmbeddedSetUp): SessionPlace {
  return {
    async members(t, count) {
      const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-suite-'))
      t.teardown(() => rm(folder, { recursive: true, force: true }))
      const start = loopbackGroup(t)
      const member = (name: string): Promise<Cluster> => {
        const replication = name === (servers[0] ?? 'node1') ? { joinTimeoutMs: 0 } : {}
        const sessions = { ...sessionsOf(name), ...(kind === 'delta' ? {} : { partitions: 2 }) }
        const hasDisk = isDurable && sessions.weight !== 0
        return start(name, {
          replication,
          sessions: hasDisk ? { ...sessions, storage: diskStorage({ path: path.join(folder, name) }) } : sessions,
        })
      }
      const others = await Promise.all(servers.slice(0, 1).map(member))
      const one = await member('node1')
      const two = count === 1 ? one : await member('node2')
      const all = [...new Set([...others, one, two])]
      await until(() => all.every(({ members }) => members.length === all.length - 1))
      return [one, two]
    },
  }
}
