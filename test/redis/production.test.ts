import { randomUUID } from 'node:crypto'
import test, { type ExecutionContext } from 'ava'
import { AdminService, metricsText } from '../../lib/admin/index.js'
import { type Cluster, createCluster, type Session } from '../../lib/index.js'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { type JumpingRuntime, jumpingRuntime } from '../helpers/jumping-runtime.js'
import { multicastPort, until } from '../helpers/loopback-cluster.js'
import { Deployment, type Kind, RIGHTS } from './deployment.js'
import { open } from './redis-group.js'

/** The promise of the manual. */
const HEAL_MS = 5_000
const COPIED = { copies: 2, ackTimeoutMs: 10_000 }
/** With Sentinel, a member may reach the one that it was given under a second address too. */
const CONNECTIONS_MAX = { single: 3, sentinel: 6, cluster: 4 }
const TRACKED: readonly Kind[] = ['single', 'sentinel']

/** One member for each client. The events of a deployment follow each other on the same servers. */
interface World {
  readonly redis: Deployment
  readonly runtime: JumpingRuntime
  readonly members: readonly Cluster[]
  each<T>(run: (member: Cluster) => Promise<T>): Promise<T[]>
}

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

/** These ends of an id lead to the first and the second primary of the Redis Cluster. */
const TAGS = ['aaaa', 'bbbb']

function begin({ sessions }: Cluster): Session[] {
  return TAGS.map(tag => sessions.create({ id: randomUUID() + tag, deferred: true }).set('n', 1))
}

/** Writes a session to each primary. */
async function write(member: Cluster, options = {}): Promise<{ sessions: Session[]; outcome: string }> {
  const sessions = begin(member)
  const receipts = await Promise.all(sessions.map(session => member.sessions.commit(session, options)))
  return { sessions, outcome: [...new Set(receipts.map(receipt => receipt?.outcome))].join() }
}

/** As {@link write}, while Redis may be unavailable. */
function attempt(member: Cluster, options = {}): ReturnType<typeof write> {
  return write(member, options).catch(({ code }) => ({ sessions: [], outcome: code }))
}

async function read(member: Cluster, id: string): Promise<unknown> {
  return (await open(member, id))?.get('n')
}

/** Each member writes to the present primaries again, in time. */
async function healed(
  t: ExecutionContext,
  { redis, each }: World,
  isTracked = TRACKED.includes(redis.kind),
): Promise<void> {
  const isWell = async (member: Cluster): Promise<boolean> => {
    const state = member.stats().database!
    if (state.problem !== undefined || state.isTracked !== isTracked) return false
    const { sessions, outcome } = await attempt(member)
    const keys = await Promise.all(sessions.map(({ id }) => redis.each('KEYS', `shop:tl:{*}${id}`)))
    return outcome === 'met' && keys.flat(2).length === sessions.length
  }
  await each(member =>
    t.notThrowsAsync(
      until(() => isWell(member), HEAL_MS),
      member.name,
    ),
  )
}

async function reconnect({ redis, each }: World): Promise<void> {
  for (const gate of redis.gates) gate.shut()
  await each(member => until(() => member.stats().database?.problem !== undefined))
  for (const gate of redis.gates) gate.open()
}

async function withoutTracking(t: ExecutionContext, world: World, rule: string): Promise<void> {
  await world.redis.each('ACL', 'SETUSER', 'shop', rule)
  await reconnect(world)
  await healed(t, world, false)
  await changesAreSeen(t, world, 0)
  const count = (): number => warnings.filter(text => text.includes('refuses client tracking')).length
  await until(() => count() >= world.members.length)
  t.is(count(), world.members.length, 'each member warns once')
  await world.redis.each('ACL', 'SETUSER', 'shop', ...RIGHTS)
  await reconnect(world)
  await healed(t, world)
}

async function changesAreSeen(
  t: ExecutionContext,
  { members, each }: World,
  withinMs: number,
  before = async () => {},
): Promise<void> {
  const written = await each(async member => (await write(member)).sessions[0]!)
  for (const { id } of written)
    t.deepEqual(
      await each(member => read(member, id)),
      members.map(() => 1),
    )
  await before()
  for (const session of written) t.like(await session.invalidate(), { outcome: 'met' })
  await Promise.all(
    written.map(({ id }) => each(member => until(async () => (await read(member, id)) === undefined, withinMs))),
  )
}

async function failOver(t: ExecutionContext, world: World, isPlanned: boolean): Promise<void> {
  const written = await world.each(member => write(member, COPIED))
  t.true(written.every(({ outcome }) => outcome === 'met'))
  await world.redis.failOver(isPlanned)
  await healed(t, world)
  for (const { id } of written.flatMap(({ sessions }) => sessions))
    await world.each(async member => t.is(await read(member, id), 1))
  await changesAreSeen(t, world, HEAL_MS)
}

const EVENTS: readonly (readonly [
  title: string,
  run: (t: ExecutionContext, world: World) => Promise<unknown>,
  only?: readonly Kind[],
])[] = [
  [
    'status, metrics and a warning show that Redis is away',
    (t, { each, members }) =>
      each(async member => {
        const service = AdminService.of(member)
        t.regex((await service.report()).problems.join(), /has a problem with Redis/)
        t.regex((await metricsText(service)).text, /^tribeline_database_up\S* 0$/m)
        t.is(warnings.filter(text => text.includes('not available')).length, members.length)
      }),
  ],
  [
    'Redis starts late, and the settings of the client work',
    async (t, world) => {
      await world.redis.start()
      await healed(t, world)
      t.false((await world.redis.each('DBSIZE')).includes(0))
      await changesAreSeen(t, world, HEAL_MS)
      await world.each(async member =>
        t.regex((await metricsText(AdminService.of(member))).text, /^tribeline_database_up\S* 1$/m),
      )
    },
  ],
  [
    'writes and logouts count their replicas',
    (t, { each }) =>
      each(async member => {
        const { sessions, outcome } = await write(member, COPIED)
        t.is(outcome, 'met')
        for (const session of sessions)
          t.like(await member.sessions.invalidate(session, COPIED), { outcome: 'met', applied: 2 })
        for (const session of begin(member)) await member.users.login(session, member.name)
        t.like(await member.users.endAll(member.name, COPIED), { outcome: 'met', applied: 2 })
      }),
  ],
  [
    'the writer of a copied session learns of its logout',
    async (t, { each, members }) => {
      await each(async member => {
        const { id } = (await write(member, COPIED)).sessions[0]!
        const other = members.find(one => one !== member)!
        t.is(await read(other, id), 1)
        await other.sessions.find(id)?.invalidate()
        await until(async () => (await read(member, id)) === undefined, HEAL_MS)
      })
    },
  ],
  [
    'a replica that hangs is not counted, also after Redis forgot the scripts, and few WAITs serve many writes',
    async (t, { redis, each }) => {
      const pid = redis.replicas[0]!.process.pid!
      await redis.each('SCRIPT', 'FLUSH')
      await redis.each('CONFIG', 'RESETSTAT')
      process.kill(pid, 'SIGSTOP')
      t.teardown(() => process.kill(pid, 'SIGCONT'))
      await each(async member => {
        const sessions = Array.from({ length: 25 }, () => begin(member)).flat()
        const expected = sessions.map((_, n) => (redis.kind === 'cluster' && n % 2 === 1 ? 2 : 1))
        const written = await Promise.all(sessions.map(session => member.sessions.commit(session, { copies: 2 })))
        t.deepEqual(
          written.map(receipt => receipt?.applied),
          expected,
        )
        const ended = await Promise.all(sessions.map(session => member.sessions.invalidate(session, { copies: 2 })))
        t.deepEqual(
          ended.map(receipt => receipt?.applied),
          expected,
        )
      })
      const [stats] = await redis.each('INFO', 'commandstats')
      t.true(Number(/cmdstat_wait:calls=(\d+)/.exec(String(stats))?.[1]) <= 24)
    },
  ],
  [
    'all connections go silent',
    async (t, world) => {
      for (const gate of world.redis.gates) gate.swallow()
      const isCopied = async (member: Cluster): Promise<boolean> => (await attempt(member, COPIED)).outcome === 'met'
      await Promise.all([healed(t, world), world.each(member => until(() => isCopied(member), HEAL_MS))])
    },
  ],
  [
    'only the connection for invalidations goes silent',
    async (t, world) => {
      await changesAreSeen(t, world, HEAL_MS, async () => {
        const list = String(await world.redis.each('CLIENT', 'LIST', 'TYPE', 'pubsub'))
        const ports = [...list.matchAll(/ addr=[\d.]+:(\d+).* user=shop/g)].map(([, port]) => Number(port))
        t.is(ports.length, world.members.length)
        for (const gate of world.redis.gates) gate.swallow(ports)
      })
      await healed(t, world)
    },
    TRACKED,
  ],
  ['CLIENT is forbidden', (t, world) => withoutTracking(t, world, '-client'), TRACKED],
  ['channels are forbidden', (t, world) => withoutTracking(t, world, 'resetchannels'), TRACKED],
  [
    'scripts are forbidden',
    async (t, world) => {
      await world.redis.each('ACL', 'SETUSER', 'shop', '-@scripting')
      await world.each(async member => {
        await t.throwsAsync(write(member), { code: 'SESSION_UNAVAILABLE' })
        t.regex(member.stats().database?.problem ?? '', /^NOPERM/)
      })
      await world.redis.each('ACL', 'SETUSER', 'shop', ...RIGHTS)
      await reconnect(world)
      await healed(t, world)
    },
  ],
  [
    'a search covers every primary',
    (t, { each }) =>
      each(async ({ name, sessions }) => {
        const ids = TAGS.map(tag => `${name}-${tag}`).sort()
        for (const id of ids) await sessions.commit(sessions.create({ id, deferred: true }).set('n', 1))
        await until(async () => (await sessions.scan('').catch(() => undefined)) !== undefined)
        t.deepEqual([...(await sessions.scan(`${name}-`))].sort(), ids)
      }),
  ],
  [
    'a slot moves to another primary',
    async (t, { redis, each }) => {
      const [from, to] = redis.primaries.map(({ admin }) => admin)
      const [fromId = '', toId = ''] = (await redis.each('CLUSTER', 'MYID')).map(String)
      const slot = String(await from!.call('CLUSTER', 'KEYSLOT', 'move'))
      await to!.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId)
      await from!.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId)
      await each(async member => {
        const session = member.sessions.create({ id: `${member.name}-move`, deferred: true }).set('n', 1)
        t.like(await member.sessions.commit(session, COPIED), { outcome: 'met', applied: 2 })
        t.is(await read(member, session.id), 1)
      })
      for (const admin of [to, from]) await admin!.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId)
      await each(async member => t.is(await read(member, `${member.name}-move`), 1))
    },
    ['cluster'],
  ],
  [
    'a planned failover',
    async (t, world) => {
      await failOver(t, world, true)
      // The Sentinels would do this after some seconds.
      if (world.redis.kind === 'sentinel')
        await world.redis.replicas[0]!.admin.replicaof('127.0.0.1', world.redis.primaries[0]!.port)
      await world.redis.inStep()
      await world.each(member => until(async () => (await attempt(member, COPIED)).outcome === 'met', HEAL_MS))
    },
  ],
  [
    'no connection has leaked',
    (t, { redis, members }) =>
      t.notThrowsAsync(until(() => redis.connections <= members.length * CONNECTIONS_MAX[redis.kind])),
  ],
  [
    'the primary hangs, and so does the only Sentinel that the client names',
    (t, world) => {
      for (const sentinel of world.redis.sentinels.slice(0, 1)) process.kill(sentinel.process.pid!, 'SIGSTOP')
      return failOver(t, world, false)
    },
  ],
  [
    'idle members close all connections, and their next writes find the new primary',
    async (t, { redis, runtime, each }) => {
      await each(member => until(() => member.stats().database?.pending === 0))
      runtime.jump(15_000)
      await until(() => redis.connections === 0)
      await each(async member => t.is((await write(member)).outcome, 'met'))
    },
  ],
  [
    'members that have left keep no connection',
    async (t, { redis, each }) => {
      await each(member => member.leave())
      await t.notThrowsAsync(until(() => redis.connections === 0))
    },
  ],
]

async function worldOf(kind: Kind): Promise<World> {
  warnings.length = 0
  const redis = await Deployment.plan(kind)
  const runtime = jumpingRuntime()
  const members = await Promise.all(
    Object.entries(redis.clients()).map(([name, client]) =>
      createCluster({
        name,
        runtime,
        group: randomUUID(),
        membership: { bind: '127.0.0.1', port: multicastPort() },
        receiver: { address: '127.0.0.1', port: 0 },
        sessions: { home: redisHome({ client, prefix: 'shop:tl:' }) },
      }),
    ),
  )
  return { redis, runtime, members, each: run => Promise.all(members.map(run)) }
}

for (const kind of ['single', 'sentinel', 'cluster'] as const) {
  let world: World | undefined
  for (const [title, run, only] of EVENTS) {
    if (only?.includes(kind) === false) continue
    test.serial(`${kind}: ${title}`, async t => {
      world ??= await worldOf(kind)
      await run(t, world)
    })
  }
  test.after.always(async () => {
    await world?.each(member => member.leave())
    await world?.redis.stop()
  })
}
