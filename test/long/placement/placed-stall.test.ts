import test from 'ava'
import { SessionOvertakenError } from '../../../lib/base/errors.js'
import { untilFresh } from '../../../lib/http/requests/after-wait.js'
import { HttpSessions } from '../../../lib/http/requests/http-sessions.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'
import { leave, SESSIONS, settled } from '../../simulation/counters.js'

/** A client that counts its requests in its session, and knows its last write. */
interface Client {
  readonly id: string
  tokens: readonly string[]
  count: number
}

async function visit({ sessions }: Cluster, client: Client): Promise<void> {
  for (let wait = sessions.whenFresh(); wait !== undefined; wait = sessions.whenFresh()) await wait
  await sessions.load?.(client.id, client.tokens)
  const session = sessions.find(client.id)
  if (session === undefined) throw new Error(`no session ${client.id}`)
  session.set('count', Number(session.get('count')) + 1)
  const receipt = await sessions.commit(session)
  if (receipt?.outcome !== 'met') throw new Error(`${client.id}: ${receipt?.outcome}`)
  client.count++
  client.tokens = [session.writeToken as string]
}

test('a member that slept does not undo what the others wrote, wherever the sessions lie', async t => {
  for (const seed of seeds(3)) {
    const sim = new SimCluster<Cluster>({
      seed,
      launch: ({ name, runtime }) =>
        createCluster({ name, runtime, sessions: { manager: 'backup', location: name, partitions: 16 } }),
    })
    const [a, b, c] = await sim.started('a', 'b', 'c', 'd')
    const clients = Array.from({ length: SESSIONS }, (): Client => {
      const session = b!.sessions.create({ attributes: [['count', 1]] })
      return { id: session.id, tokens: [session.writeToken as string], count: 1 }
    })
    const all = (member: Cluster): Promise<unknown> => Promise.all(clients.map(client => visit(member, client)))
    await settled(sim, all(a!))
    const views = clients.map(({ id }) => a!.sessions.find(id)!.set('count', -1))
    sim.pause('a')
    for (let round = 0; round < 5; round++) {
      await settled(sim, all(round % 2 === 0 ? b! : c!))
      await sim.run(1_000)
    }
    let late: Promise<unknown> = Promise.resolve()
    sim.member('a').runtime.process.enter(() => {
      late = all(a!)
    })
    sim.resume('a')
    await sim.run(10)
    await settled(sim, late)
    for (const client of clients) {
      t.is(client.count, 8, `seed ${seed}`)
      t.is(a!.sessions.find(client.id)?.get('count'), 8, `seed ${seed}`)
    }
    for (const view of views) t.throws(() => a!.sessions.commit(view), { instanceOf: SessionOvertakenError })
    await leave(sim)
  }
})

/** The member `web` owns no partition, so it loads every session. */
function groupWithWebServer(): SimCluster<Cluster> {
  return new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: { manager: 'backup', location: name, weight: name === 'web' ? 0 : 1 } }),
  })
}

test('a session that is loaded after a pause, or during one, is still there when it is used', async t => {
  const sim = groupWithWebServer()
  const [a, , web] = await sim.started('a', 'b', 'web')
  const { id } = a!.sessions.create({ attributes: [['count', 1]] })
  const loadAndWrite = async (): Promise<void> => {
    await web!.sessions.load?.(id)
    const session = web!.sessions.find(id)!
    t.false(session.signal.aborted)
    const receipt = await web!.sessions.commit(session.set('count', Number(session.get('count')) + 1))
    t.is(receipt?.outcome, 'met')
  }
  const pauseFor = async (ms: number): Promise<void> => {
    sim.pause('web')
    await sim.run(ms)
    sim.resume('web')
  }
  await pauseFor(1_500)
  await sim.run(500)
  await settled(sim, loadAndWrite())

  const during = loadAndWrite()
  await pauseFor(1_500)
  await settled(sim, during)
  t.is(a!.sessions.find(id)?.get('count'), 3)
  await leave(sim)
})

test('a member that is paused again and again ends the waits for sessions and counters, and serves afterwards', async t => {
  const sim = groupWithWebServer()
  const [a, , web] = await sim.started('a', 'b', 'web')
  const { id } = a!.sessions.create()
  const counters = web!.counters('hits')
  await settled(sim, Promise.all([counters.ready, a!.counters('hits').ready]))
  await sim.run(2_000)
  // With so many keys, this member counts some of them itself.
  const hitAll = async (): Promise<boolean> => {
    const hits = Array.from({ length: 16 }, (_, key) => counters.add(`${key}`, 1, { windowMs: 60_000, exact: true }))
    const failures = (await Promise.allSettled(hits)).flatMap(hit => (hit.status === 'rejected' ? hit.reason : []))
    return !failures.some(({ message }) => message.startsWith('The member web '))
  }
  const waits = (): Promise<unknown>[] => [
    untilFresh(new HttpSessions(web!.sessions)),
    Promise.resolve(web!.sessions.load?.(id)),
    hitAll(),
  ]
  let ends: unknown[] | undefined
  const startMs = sim.sim.now
  for (let round = 0; ends === undefined && round < 50; round++) {
    sim.pause('web')
    await sim.run(1_300)
    sim.resume('web')
    if (round === 0) void Promise.all(waits().map(wait => wait.catch(({ code }) => code))).then(all => (ends = all))
    await sim.run(0)
  }
  t.deepEqual(ends, [false, 'SESSION_UNAVAILABLE', false])
  t.true(sim.sim.now - startMs < 25_000, `${sim.sim.now - startMs} ms`)
  t.deepEqual(await settled(sim, Promise.all(waits())), [true, 'current', true])
  await leave(sim)
})

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: a pause right after a write does not use up its time for acknowledgements`, async t => {
    const sim = new SimCluster<Cluster>({
      seed: 1,
      launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: { manager } }),
    })
    const [a] = await sim.started('a', 'b')
    await sim.run(5_000)
    const receipt = a!.sessions.commit(a!.sessions.create({ deferred: true }).set('count', 1))
    // So the acknowledgement is not there yet when the writer goes on, as if the write had not left.
    for (const name of ['a', 'b']) sim.pause(name)
    await sim.run(2_400)
    sim.resume('a')
    await sim.run(50)
    sim.resume('b')
    t.is((await settled(sim, receipt))?.outcome, 'met')
    await leave(sim)
  })
}
