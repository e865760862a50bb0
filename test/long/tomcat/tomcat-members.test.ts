import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { type TomcatHomeOptions, tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { box, javaMap, javaString, javaStrings } from '../../../lib/integrations/tomcat/java/classes.js'
import { store } from '../../../lib/integrations/tomcat/java/stored-value.js'
import type { JavaNode } from '../../../lib/integrations/tomcat/java/tree.js'
import { actionOf, encodeDelta } from '../../../lib/integrations/tomcat/sessions/delta.js'
import { GREETING } from '../../../lib/integrations/tomcat/sessions/last-writes.js'
import {
  encodeMessage,
  encodeNewId,
  isChange,
  readMessage,
  type SessionMessage,
} from '../../../lib/integrations/tomcat/sessions/messages.js'
import { settingsOf } from '../../../lib/integrations/tomcat/settings.js'
import { TribesChannel } from '../../../lib/integrations/tomcat/tribes/tribes-channel.js'
import { digestOf, FORMER_ID } from '../../../lib/sessions/session/ids/history-table.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'

/** The protocol of Tomcat among simulated members. `test/tomcat` has real Tomcats. */

const SEEDS = 4
const context = 'localhost#/shop'

/** Members, and a channel whose messages the test writes, in any order that a Tomcat can cause. */
async function scripted(options: Partial<TomcatHomeOptions> = {}) {
  const heard: string[] = []
  let channel!: TribesChannel
  const sim: SimCluster<Cluster | true> = new SimCluster<Cluster | true>({
    seed: 1,
    async launch({ name, runtime }) {
      const sessions = { home: tomcatHome({ context: '/shop', ...options }), maxInactiveInterval: 100 }
      if (name !== 'java') return await createCluster({ name, runtime, sessions })
      const message = (object: JavaNode): void => {
        const one = readMessage(object)
        if (one !== undefined && isChange(one) && one.fullId !== GREETING) heard.push(`${one.kind} ${one.fullId}`)
      }
      channel = new TribesChannel(
        runtime,
        settingsOf({ context: '/shop' }),
        { name, context },
        { message, refused() {}, dropped() {}, heard() {}, returned() {}, ticked() {} },
      )
      await channel.start(sim.host(name).address)
      return true
    },
  })
  const [node] = (await sim.started('a')) as [Cluster]
  await sim.started('java')
  const send = async (kind: SessionMessage['kind'], fullId: string, data?: Buffer, atMs = 1): Promise<void> => {
    channel.peers.all[0]!.lane(0).send(encodeMessage({ kind, context, fullId, data, atMs, label: '' }))
    await sim.run(50)
  }
  const set = (fullId: string, value: JavaNode, atMs?: number): Promise<void> =>
    send('delta', fullId, encodeDelta(fullId, [actionOf('attribute', store(value), 'n')]), atMs)
  return { sim, node, sessions: node.sessions, send, set, heard }
}

test('a change that overtakes its session waits for five seconds, and a repeated creation empties nothing', async t => {
  const { sim, sessions, send, set } = await scripted()
  await set('LATE.x', box('int', 1))
  await sim.run(5_000)
  await set('NEW.x', box('int', 1))
  await send('renamed', 'A.x', encodeNewId('NEW.x'))
  await send('expired', 'B.x')
  for (const id of ['A.x', 'B.x', 'LATE.x', 'NEW.x']) await send('created', id)
  t.deepEqual([...sessions].map(session => [session.id, session.get('n')]).sort(), [
    ['LATE', undefined],
    ['NEW', 1],
  ])
})

test('a start that waits for the sessions says so', async t => {
  const { sim } = await scripted()
  const warnings: string[] = []
  process.on('warning', ({ message }) => warnings.push(message))
  sim.crash('a')
  sim.start('b')
  await sim.run(40_000)
  await new Promise(resolve => setImmediate(resolve))
  t.regex(warnings.join(), /waits for the sessions of the Tomcat cluster/)
})

test('a limit of the protocol: two writes of one attribute at the same moment leave different copies, until the next', async t => {
  const sim = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: { home: tomcatHome({ context: '/shop' }) } }),
  })
  const nodes = await sim.started('a', 'b')
  const { id } = nodes[0]!.sessions.create()
  const afterWrites = async (...writers: Cluster[]): Promise<unknown[]> => {
    for (const { sessions, name } of writers) void sessions.commit(sessions.find(id)!.set('by', name))
    await sim.run(30_000)
    return nodes.map(({ sessions }) => sessions.find(id)?.get('by'))
  }
  await afterWrites()
  t.deepEqual(await afterWrites(...nodes), ['b', 'a'])
  t.deepEqual(await afterWrites(nodes[0]!), ['a', 'a'])
})

test('a request waits for an unknown id, but only once', async t => {
  const { sim, sessions, send } = await scripted()
  const found = ['A', 'B'].map(id => sessions.load?.(id)?.then(() => sessions.find(id)?.id))
  await send('created', 'A.x')
  await sim.run(300)
  t.deepEqual(await Promise.all(found), ['A', undefined])
  t.is(sessions.load?.('B'), undefined)
})

test('a new route is no new id, and a logout that crosses it is repeated', async t => {
  const { sim, sessions, send, set, heard } = await scripted()
  sessions.on('idChanged', () => t.fail())
  await send('created', 'A.x')
  await send('renamed', 'A.x', encodeNewId('A.y'))
  sessions.find('A')!.invalidate()
  await sim.run(50)
  await send('renamed', 'A.y', encodeNewId('B.z'))
  await set('B.z', box('int', 1))
  await send('created', 'A.x')
  t.deepEqual(heard, ['expired A.y', 'expired B.z', 'expired B.z', 'expired A.x'])
  t.is(sessions.size, 0)
  await send('created', 'A.x', undefined, 2)
  t.is(sessions.size, 1, 'a later session may have the same id')
})

test('the owner ends a session at its idle limit, and others drop it silently at twice the limit', async t => {
  const { sim, sessions, send, heard } = await scripted()
  for (const id of ['OURS.x', 'THEIRS.x']) await send('created', id)
  for (let n = 0; n < 3; n++) sessions.find('OURS')!.touch()
  await sim.run(99_000)
  t.is(sessions.size, 2)
  await sim.run(100_000)
  t.deepEqual([...sessions.ids()], ['THEIRS'])
  await sim.run(2_000)
  t.deepEqual([sessions.size, heard], [0, ['accessed OURS.x', 'expired OURS.x']])
})

test('principalOf finds a login in the attributes, so that it can be ended', async t => {
  const { sim, node, send, set, heard } = await scripted({ principalOf: ({ n }) => n?.user })
  await send('created', 'A.x')
  await set('A.x', javaMap([[javaString('user'), javaString('ann')]]))
  t.is(node.sessions.find('A')?.principal, 'ann')
  const ended = node.users.endAll('ann')
  await sim.run(50)
  t.deepEqual([(await ended).outcome, heard], ['met', ['expired A.x']])
})

test('a value that Java cannot take changes nothing, and a session with an unreadable change is not shown', async t => {
  const { sessions, send, set, heard } = await scripted()
  await send('created', 'A.x')
  await set('A.x', box('int', 1))
  t.throws(() => sessions.commit(sessions.find('A')!.set('other', 1).set('n', 0.5)), { name: 'SessionValueError' })
  t.deepEqual([...sessions.find('A')!.entries()], [['n', 1]])
  await send('delta', 'A.x', Buffer.from('no stream'))
  await t.throwsAsync(async () => sessions.load?.('A'), { code: 'SESSION_UNAVAILABLE' })
  t.deepEqual(heard, [])
})

test('a silent member delays no write, and gets the changes when it is back', async t => {
  const { sim, sessions, heard } = await scripted()
  sim.pause('java')
  await sim.run(4_000)
  t.like(await sessions.commit(sessions.create({ id: 'A', deferred: true }).set('n', 1)), { outcome: 'unknown' })
  await sim.run(30_000)
  sim.resume('java')
  await sim.run(1_000)
  t.deepEqual(heard, ['created A.a', 'delta A.a'])
})

for (const [stalled, fromMs] of [
  ['a', 0],
  ['b', 0],
  ['a', 600],
  ['b', 600],
] as const) {
  test(`a member that starts while ${stalled} stalls from ${fromMs} ms on loses no write`, async t => {
    const sim = new SimCluster({
      seed: 1,
      launch: ({ name, runtime }) =>
        createCluster({ name, runtime, sessions: { home: tomcatHome({ context: '/shop' }) } }),
    })
    await sim.started('a')
    await sim.started('b')
    const write = (name: string): void => void sim.node(name).sessions.create({ id: name, attributes: [['n', 1]] })
    sim.sim.schedule(fromMs, 'pause', stalled, () => {
      sim.pause(stalled)
      write(stalled === 'a' ? 'b' : 'a')
    })
    sim.sim.schedule(2_500, 'resume', stalled, () => {
      sim.resume(stalled)
      write(stalled)
    })
    await sim.started('c')
    write('c')
    await sim.run(5_000)
    for (const name of 'abc') t.deepEqual([...sim.node(name).sessions.ids()].sort(), [...'abc'], name)
  })
}

test('clocks order the changes that waited during a pause, and no others', async t => {
  const { sim, sessions, send, set } = await scripted()
  await send('created', 'A.x')
  sim.pause('a')
  for (const n of [5, 7, 6]) await set('A.x', box('int', n), n)
  await sim.run(5_000)
  sim.resume('a')
  await sim.run(11_000)
  t.is(sessions.find('A')?.get('n'), 7)
  await set('A.x', box('int', 8), 1)
  t.is(sessions.find('A')?.get('n'), 8)
})

test('a Java object can be copied within its session and to its successor, but not to a stranger', async t => {
  const { sessions, send, set } = await scripted()
  await send('created', 'A.x')
  await set('A.x', javaStrings(['admin']))
  const value = sessions.find('A')!.get('n')
  void sessions.commit(sessions.find('A')!.set('copy', [value]))
  t.deepEqual(sessions.find('A')!.get('copy'), [value])
  void sessions.find('A')!.invalidate()
  t.throws(() => sessions.commit(sessions.create({ deferred: true }).set('n', value)), { message: /another session/ })
  const next = sessions.create({ deferred: true }).set('n', value).set('other', value)
  next.setReserved(FORMER_ID, Buffer.from(digestOf('A')))
  void sessions.commit(next)
  t.deepEqual(Object.fromEntries(sessions.find(next.id)!.entries()), { n: value, other: value })
})

for (const seed of seeds(SEEDS)) {
  test(`seed ${seed}: through kills, pauses and restarts, each member has every confirmed write and logout`, async t => {
    const names = ['a', 'b', 'c']
    const sim: SimCluster<Cluster> = new SimCluster({
      seed,
      launch({ name, runtime }) {
        const members = names.map(one => ({ host: sim.host(one).address, port: 4_400 }))
        const membership = seed % 2 === 0 ? {} : ({ service: 'static', members } as const)
        return createCluster({ name, runtime, sessions: { home: tomcatHome({ context: '/shop', membership }) } })
      },
    })
    await sim.started(...names)
    const random = sim.sim.random.fork('test')
    const pick = <T>(items: readonly T[]): T => items[random.uint32() % items.length] as T
    const serving = (): Cluster[] =>
      sim.members.flatMap(({ node, state }) => (state === 'running' && node ? [node] : []))
    /** The sessions whose last change is confirmed. Undefined: the id has ended. */
    const confirmed = new Map<string, number | undefined>()
    let victim = 'a'
    for (let step = 0; step < 1_500; step++) {
      const { sessions } = pick(serving())
      const id = step % 5 === 0 ? undefined : pick([...confirmed.keys()].slice(-8))
      for (const member of id === undefined ? [] : serving())
        t.is(member.sessions.find(id!)?.get('n'), confirmed.get(id!), `${member.name} at ${step}`)
      const session =
        (id === undefined ? undefined : sessions.find(id)) ?? sessions.create({ deferred: true }).set('n', step)
      const before = session.id
      const act = session.isNew ? 'write' : pick(['write', 'write', 'write', 'rename', 'end'])
      confirmed.delete(before)
      if (act === 'rename') session.changeId()
      void (act === 'end' ? session.invalidate() : sessions.commit(session))?.then(({ outcome }) => {
        if (outcome === 'met') confirmed.set(before, undefined).set(session.id, act === 'end' ? undefined : step)
      })
      if (step % 300 === 0 && serving().length === names.length)
        sim[pick(['crash', 'crash', 'pause'] as const)]((victim = pick(names)))
      else if (random.uint32() % 50 === 0 && sim.member(victim).state !== 'running')
        sim[sim.member(victim).state === 'dead' ? 'start' : 'resume'](victim)
      await sim.run(random.uint32() % 30)
    }
    t.true(confirmed.size > 100)
    for (const { name, sessions } of serving())
      t.deepEqual(
        [...confirmed].filter(([id, n]) => sessions.find(id)?.get('n') !== n),
        [],
        name,
      )
  })
}
