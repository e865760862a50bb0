import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { TribelineStore } from '../../lib/http/stores/express-session.js'
import { adapterSuite } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { backendSuite } from '../conformance/backend-suite.js'
import { compareClientsOnRealTime } from '../conformance/client-comparison.js'
import { reused } from '../conformance/session-places.js'
import { sessionStoreSuite } from '../conformance/session-store-suite.js'
import type { SetUp } from '../conformance/set-ups.js'
import { Gate } from '../helpers/gate.js'
import { until } from '../helpers/loopback-cluster.js'
import { plainClock } from '../helpers/plain-runtime.js'
import { takeTurns } from '../helpers/take-turns.js'
import { postgresGroup, sharedServer } from './postgres-group.js'

const server = sharedServer()
let bouncer: Promise<number> | undefined
takeTurns(3)

const setUp: SetUp = {
  name: 'PostgreSQL',
  kind: 'postgres',
  isDurable: true,
  async start(t, options) {
    const { sql, member } = postgresGroup(t, server())
    const members = new Map<string, Cluster>()
    const gates = new Map<Cluster, Gate>()
    const join = async (name: string): Promise<Cluster> => {
      bouncer ??= server().bouncer()
      const gate = await Gate.to(name === 'b' ? await bouncer : server().port)
      t.teardown(() => gate.close())
      const cluster = await member(name, { ...options, pool: { port: gate.port } })
      members.set(name, cluster)
      gates.set(cluster, gate)
      return cluster
    }
    const first = await Promise.all(['a', 'b', 'c'].map(join))
    await until(() => first.every(one => one.members.length === 2))
    return {
      get web() {
        return [members.get('a')!, members.get('b')!, members.get('c')!] as const
      },
      get all() {
        return [...members.values()]
      },
      settled: async promise => await promise,
      elapse: delay,
      isolate: cluster => gates.get(cluster)?.shut(),
      heal() {
        for (const gate of gates.values()) gate.open()
      },
      kill(cluster) {
        gates.get(cluster)?.close()
        cluster.channel.destroy()
      },
      join,
      // The gate delays both directions.
      lag: (cluster, ms) => void (gates.get(cluster)!.delayMs = ms / 2),
      stall: ms => void sql(`BEGIN; LOCK TABLE_; SELECT pg_sleep(${ms / 1_000}); COMMIT`),
    }
  },
}

backendSuite(test, setUp)
compareClientsOnRealTime(test, setUp)

sessionStoreSuite(test, 'PostgreSQL, store', async t => {
  const { sql, member } = postgresGroup(t, server())
  const { clock, ...host } = createNodeRuntime()
  let aheadMs = 0
  const wall = (): number => clock.wall() + aheadMs
  const ahead = plainClock({
    wall,
    monotonic: () => clock.monotonic() + aheadMs,
    setTimer: (ms, run) => clock.setTimer(ms, run),
    soon: run => clock.soon(run),
  })
  const cluster = await member('a', { runtime: { ...host, clock: ahead }, replication: { stallFenceMs: 600_000 } })
  return {
    store: new TribelineStore({ cluster }),
    now: wall,
    slackMs: 3_000,
    // The clock of the database cannot be set, so its rows age by a statement. A write first ends all that are on their way.
    async elapse(ms) {
      await cluster.sessions.scan('')
      await cluster.sessions.create({ id: 'last' }).invalidate()
      await sql("UPDATE TABLE_ SET expires_at = expires_at - $1 * interval '1 ms'", [ms])
      aheadMs += ms
    },
  }
})

const inPostgres = reused(async (lifetime, count) => {
  const { member } = postgresGroup(lifetime, server())
  const one = await member('node1')
  const all = count === 1 ? ([one] as const) : ([one, await member('node2')] as const)
  await until(() => all.every(({ members }) => members.length === count - 1))
  return all
})
for (const adapter of adapters) adapterSuite(test, adapter, inPostgres)
