import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import { diskStorage } from '../../lib/storage/disk/index.js'
import { loopbackGroup, type Teardown, until } from '../helpers/loopback-cluster.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import { type EmbeddedSetUp, PERSIST } from './set-ups.js'

/** Where the sessions are stored while a suite runs. */
export interface SessionPlace {
  /** One or two members with the same sessions: `node1` and `node2`. They have no sessions yet. */
  members(t: ExecutionContext, count: 1 | 2): Promise<[SessionHost, SessionHost]>
}

/** Session managers without a cluster. */
export const inMemory: SessionPlace = {
  async members(_t, count) {
    const one = oneManager()
    return count === 1 ? [one, one] : twoManagers()
  },
}

type Members = readonly [Cluster, ...Cluster[]]

/** Starts `node1`, then `node2` if `count` is 2, and returns them before all other members. */
type StartMembers = (lifetime: Teardown, count: 1 | 2) => Promise<Members>

/** Passes members on from test to test, because their start costs more than a test. Each test finds them without sessions. */
export function reused(start: StartMembers): SessionPlace {
  const idle = { 1: [] as Members[], 2: [] as Members[] }
  const ends: (() => unknown)[] = []
  test.after.always(async () => {
    for (const end of ends.reverse()) await end()
  })
  return {
    async members(t, count) {
      const all = idle[count].pop() ?? (await start({ teardown: end => void ends.push(end as () => unknown) }, count))
      t.teardown(async () => {
        await until(() => {
          for (const { sessions } of all) for (const session of [...sessions]) void session.invalidate()
          return all.every(({ sessions }) => sessions.size === 0)
        })
        idle[count].push(all)
      })
      return [all[0], all[count - 1] as Cluster]
    },
  }
}

/** Members of a set-up, with real sockets and disks. */
export function placeOf(setUp: EmbeddedSetUp): SessionPlace {
  const { kind, servers, isDurable, sessionsOf } = setUp
  return reused(async (lifetime, count) => {
    const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-suite-'))
    lifetime.teardown(() => rm(folder, { recursive: true, force: true }))
    const start = loopbackGroup(lifetime)
    const member = (name: string): Promise<Cluster> => {
      const replication = name === (servers[0] ?? 'node1') ? { joinTimeoutMs: 0 } : {}
      if (setUp === PERSIST) return start(name, { replication, persist: folder })
      const sessions = { ...sessionsOf(name), ...(kind === 'delta' ? {} : { partitions: 2 }) }
      const hasDisk = isDurable && sessions.weight !== 0
      return start(name, {
        replication,
        sessions: hasDisk ? { ...sessions, storage: diskStorage({ path: path.join(folder, name) }) } : sessions,
      })
    }
    const others = await Promise.all(servers.slice(0, 1).map(member))
    const one = await member('node1')
    const all = [one, ...(count === 1 ? [] : [await member('node2')]), ...others] as const
    await until(() => all.every(({ members }) => members.length === all.length - 1))
    return all
  })
}
