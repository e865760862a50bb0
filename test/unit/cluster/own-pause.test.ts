import test, { type ExecutionContext } from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { OutgoingConnection } from '../../../lib/channel/transport/outgoing-connection.js'
import type { Hello } from '../../../lib/channel/wire/messages.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { leave, settled } from '../../simulation/counters.js'

async function pair(t: ExecutionContext, optionsOf: (name: string) => ClusterOptions = () => ({})) {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, ...optionsOf(name) }),
  })
  t.teardown(() => leave(sim))
  const [a, b] = (await sim.started('a', 'b')) as [Cluster, Cluster]
  await sim.run(1_000)
  /** Member a begins the work and is paused. b responds only after a has run its overdue timers. */
  async function paused<T>(pauseMs: number, work: () => Promise<T>): Promise<T> {
    sim.pause('b')
    const result = work()
    await sim.run(20)
    sim.pause('a')
    await sim.run(pauseMs)
    sim.resume('a')
    await sim.run(150)
    sim.resume('b')
    return await settled(sim, result)
  }
  return { sim, a, b, paused }
}

test('a dial still gets its welcome after our own pause', async t => {
  const { sim, a, b, paused } = await pair(t)
  const { clock, network } = sim.member('a').runtime
  const hello = (purpose: Hello['purpose']): Hello => ({
    ...{ kind: 'hello', protocolMin: 3, protocolMax: 4, group: 'tribeline', purpose },
    ...{ member: a.channel.local, incarnation: 0, clusterTime: clock.wall(), clockSettled: false },
  })
  const context = { clock, network, maxFrameBytes: 65_536, dialTimeoutMs: 1_000, hello }
  const dial = (): Promise<string> =>
    new Promise(done => {
      const connection = new OutgoingConnection(context, b.channel.local, 'probe', 1_000, ({ kind }) => {
        done(kind)
        connection.destroy()
      })
    })
  t.is(await paused(1_200, dial), 'welcome')
})

test('an administrator still gets the status of a member after our own pause', async t => {
  const { a, b, paused } = await pair(t)
  AdminService.of(b)
  const [response] = await paused(3_200, () => AdminService.of(a).ask('status', {}, a.members))
  t.like(response, { answer: { name: 'b' } })
})

for (const manager of ['delta', 'backup'] as const) {
  test(`a hand-over goes on after our own pause, with ${manager}`, async t => {
    const { a, paused } = await pair(t, location => ({
      sessions: manager === 'delta' ? {} : { manager, location, partitions: 2 },
    }))
    const report = await paused(1_200, () => {
      a.sessions.create()
      return a.drain({ graceMs: 0, handOverTimeoutMs: 1_000 })
    })
    t.like(report, { undelivered: 0, behind: [] })
  })
}
