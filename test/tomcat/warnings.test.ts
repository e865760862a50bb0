import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { type Cluster, createCluster } from '../../lib/index.js'
import { type TomcatHomeOptions, tomcatHome } from '../../lib/integrations/tomcat/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { KEY } from './mixed-group.js'

const codes: unknown[] = []
process.on('warning', warning => codes.push((warning as NodeJS.ErrnoException).code))

/** How many such warnings there were since the last call. */
async function warnings(kind: string): Promise<number> {
  await nextTurn()
  return codes.splice(0).filter(code => code === `TRIBELINE_TOMCAT_${kind}`).length
}

function simulated(options: Partial<TomcatHomeOptions> = {}): SimCluster<Cluster> {
  return new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: { home: tomcatHome({ context: '/shop', ...options }) } }),
  })
}

test.serial('a port beyond loopback warns, unless its messages are encrypted', async t => {
  await simulated({ interceptors: [{ type: 'gzip' }] }).started('a')
  t.is(await warnings('CLEAR_TEXT'), 1)
  await simulated({ interceptors: [{ type: 'encrypt', key: KEY }], version: '10.1.60' }).started('a')
  t.is(await warnings('CLEAR_TEXT'), 0)
})

test.serial('a member that returns after a long network failure has missed a logout, and both sides warn', async t => {
  const sim = simulated()
  const [a, b] = (await sim.started('a', 'b')) as [Cluster, Cluster]
  void a.sessions.commit(a.sessions.create({ id: 'A', deferred: true }).set('n', 1))
  await sim.run(1_000)
  sim.partition(['a'], ['b'])
  const logout = a.sessions.find('A')!.invalidate()
  await sim.run(70_000)
  t.like(await logout, { outcome: 'unknown' })
  t.is(await warnings('RETURNED'), 0)
  sim.heal()
  await sim.run(5_000)
  t.deepEqual([a.sessions.size, b.sessions.size, await warnings('RETURNED')], [0, 1, 2])

  sim.crash('b')
  const [restarted] = await sim.started('b')
  t.is(restarted?.sessions.size, 0, 'a restart repairs it')
})
