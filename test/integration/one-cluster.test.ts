import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { inspect } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { type ClusterOptions, createCluster, type SharedCluster, sharedCluster } from '../../lib/index.js'
import { until } from '../helpers/loopback-cluster.js'

const PATIENT = { timeoutMs: 60_000 }

/** A running member, and the options with which another one joins it. */
async function server(t: ExecutionContext) {
  const common = { group: randomUUID(), secret: randomUUID(), receiver: { address: '127.0.0.1', port: 0 } }
  const other = await createCluster({ ...common, membership: { service: 'static' }, replication: { joinTimeoutMs: 0 } })
  t.teardown(() => other.leave())
  const membership = { service: 'static', members: [`127.0.0.1:${other.channel.local.port}`] } as const
  return { other, options: { ...common, name: 'shared', membership } }
}

function share(t: ExecutionContext, options: Parameters<typeof sharedCluster>[0]): SharedCluster {
  const shared = sharedCluster(options)
  t.teardown(() => shared.leave())
  return shared
}

test('pubsub of a sharedCluster starts the join, delivers what was published meanwhile, and emits one gap', async t => {
  const { other, options } = await server(t)
  const [here, there]: [unknown[], unknown[]] = [[], []]
  other.pubsub('cache').subscribe('users', key => there.push(key))
  const [shared, reloaded] = [share(t, async () => options), share(t, options)]
  const bus = shared.pubsub('cache').on('gap', ({ name }) => here.push(`gap of ${name}`))
  t.is(shared.pubsub('cache'), bus)
  t.throws(() => shared.pubsub('a b'), { code: 'INVALID_OPTION' })
  bus.subscribe('users', key => here.push(key))
  const closed = shared.pubsub('closed')
  closed.close()
  t.not(shared.pubsub('closed'), closed)
  bus.publish('users', 'ann')
  await until(() => there.length === 1)
  t.is((await shared()).pubsub('cache'), bus)

  const second = reloaded.pubsub('cache')
  await once(second, 'gap')
  second.publish('users', 'bob')
  await until(() => there.length === 2 && here.length === 3)
  t.deepEqual(
    [here, there],
    [
      ['gap of shared', 'ann', 'bob'],
      ['ann', 'bob'],
    ],
  )
})

for (const isPatient of [true, false]) {
  test(`a burst before the join ${isPatient ? 'waits with whenRoom' : 'is bounded, and causes a gap'}`, async t => {
    const { other, options } = await server(t)
    const [remote, bus] = [other.pubsub<[number, Buffer]>('import'), share(t, options).pubsub('import')]
    let last = 0
    remote.subscribe('row', ([number]) => (last = number))
    for (let number = 1; number <= 36; number++) {
      if (isPatient) await bus.whenRoom()
      bus.publish('row', [number, Buffer.alloc(2 ** 20)])
    }
    t.true(bus.stats().bufferedBytes <= 32 * 2 ** 20)
    await until(() => last === 36)
    t.deepEqual([remote.stats().delivered === 36, remote.stats().gaps > 0], [isPatient, !isPatient])
  })
}

test('after a failed join, the next publish tries again, and nothing is lost', async t => {
  const { other, options } = await server(t)
  const heard: unknown[] = []
  other.pubsub('cache').subscribe('users', key => heard.push(key))
  let given: ClusterOptions = { name: '' }
  const shared = share(t, () => given)
  const bus = shared.pubsub('cache')
  bus.publish('users', 'ann')
  await t.throwsAsync(shared(), { code: 'INVALID_OPTION' })
  await new Promise(setImmediate)
  given = options
  bus.publish('users', 'bob')
  await until(() => heard.length === 2)
  t.deepEqual(heard, ['ann', 'bob'])
})

test('each other member of a cluster shows the remedy on a sharedCluster, which can still be inspected', async t => {
  const shared = share(t, { group: randomUUID(), name: 'web1', mode: 'standalone' })
  const cluster = await shared()
  t.is(shared.name, 'web1')
  for (const name of ['map', 'counters', 'presence', 'leader', 'stats', 'on', 'once'])
    t.throws(() => Object(shared)[name]('x'), { code: 'INVALID_STATE', message: /\(await cluster\(\)\)\.\w+/ })
  for (const name of ['channel', 'sessions', 'users', 'members', 'state', 'signal', 'ready', 'rebalancer'])
    t.throws(() => Object(shared)[name], { code: 'INVALID_STATE', message: /await cluster\(\)/ })
  const names = [...Object.keys(cluster), ...Object.getOwnPropertyNames(Object.getPrototypeOf(cluster))]
  t.deepEqual(
    names.filter(name => !name.startsWith('_') && !(name in shared)),
    ['routeOf', 'unknownMembers', 'seenRetirements'],
    'only internal fields are missing',
  )
  t.regex(inspect({ shared }, { showHidden: true }), /Function: web1/)
  t.deepEqual(Object.keys({ ...shared }), ['drain', 'drainOnSignal', 'leave', 'pubsub'])
  t.is(await Promise.resolve(shared), shared)
  t.is(Object.assign(shared, { state: 'my own' }).state, 'my own')
})

test('no listener or handler runs in the AsyncLocalStorage of another request', async t => {
  const { other, options } = await server(t)
  const tenant = new AsyncLocalStorage<string>()
  const seen = new Map<string, unknown>()
  const note = (what: string) => (): void => void seen.set(what, seen.get(what) ?? tenant.getStore())
  // The first request starts the member, and makes its timers and connections.
  const shared = share(t, options)
  const { cluster, bus, rpc } = await tenant.run('first', async () => {
    const bus = shared.pubsub('orders').on('gap', note('gap'))
    const cluster = await shared()
    const rpc = cluster.channel.rpc('work', note('handler'))
    bus.subscribe('own', note('own message'))
    bus.subscribe('remote', note('remote message'))
    cluster.channel.on('message', note('message')).on('memberDisappeared', note('member'))
    await cluster.map('prices').on('set', note('set')).on('delete', note('expiry')).ready
    await cluster.channel.send(1, { ack: 'applied', ...PATIENT })
    return { cluster, bus, rpc }
  })
  for (const name of ['ann', 'bob']) tenant.run(name, () => bus.publish('own', name))
  other.pubsub('orders').publish('remote', 1)
  other.map('prices').set('tea', 1, { ttlMs: 2_000 })
  await Promise.all([other.channel.send(1), other.channel.rpc('work').call(cluster.channel.local, 1, PATIENT)])
  await until(() => seen.size === 7)
  await other.leave()
  await until(() => seen.size === 8)
  t.deepEqual(
    [...seen].filter(([, context]) => context !== undefined),
    [],
  )
  rpc.handle(() => tenant.getStore() as never)
  t.is(await tenant.run('caller', () => rpc.call(cluster.channel.local, 1)), 'caller' as never)
})
