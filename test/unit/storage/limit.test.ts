import test from 'ava'
import { createCluster } from '../../../lib/cluster/create.js'
import { AttributeScope } from '../../../lib/sessions/session/attribute-scope.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { AnonymousSessions } from '../../../lib/storage/limit/anonymous-sessions.js'
import type { SessionLimitOptions } from '../../../lib/storage/limit/limit-options.js'
import { LIMIT_NAMES, limitsOf, objectBudgetOf, resolveLimitOptions } from '../../../lib/storage/limit/limit-options.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { oneManager } from '../../helpers/session-managers.js'

const MIB = 1_048_576

test('the default limit follows the memory of the process, and a given one replaces it', t => {
  const memory = { processBytes: 512 * MIB, heapBytes: 264 * MIB }
  const of = (options: SessionLimitOptions) => limitsOf(resolveLimitOptions(options), memory)
  t.deepEqual(of({}), { sessions: Infinity, bytes: 128 * MIB, objectBytes: 100 * MIB })
  t.deepEqual(of({ maxActiveSessions: 5, maxMemoryBytes: 7 }), { sessions: 5, bytes: 7, objectBytes: Infinity })
  t.deepEqual(of({ maxActiveSessions: 0, maxMemoryBytes: 0 }), {
    sessions: Infinity,
    bytes: Infinity,
    objectBytes: Infinity,
  })
  t.throws(() => of({ isAnonymous: (async () => true) as never }), { message: /not async/ })
  for (const name of LIMIT_NAMES)
    t.throws(() => of({ [name]: 'many' }), { message: new RegExp(`sessions.${name} must be`) })
})

test('objects get more memory while there is some to spare, and give it back before the limit', t => {
  const memory = { processBytes: 2_048 * MIB, heapBytes: 1_024 * MIB }
  const limits = limitsOf(resolveLimitOptions({ maxMemoryBytes: 600 * MIB }), memory)
  const budgets = [32, 350, 370, 590, 600].map(
    used => objectBudgetOf(limits, memory).at!({ bytes: used * MIB, objectBytes: 32 * MIB }) / MIB,
  )
  t.deepEqual(budgets, [200, 200, 32, 10, 4])
})

test('objects get more than 32 MiB only while twice as much of the heap is free', t => {
  const budgets = [800, 300, 70, 10, -100].map(free => {
    const memory = { processBytes: 4_096 * MIB, heapBytes: 1_024 * MIB, freeHeapBytes: () => free * MIB }
    const limits = limitsOf(resolveLimitOptions({}), memory)
    return objectBudgetOf(limits, memory).at!({ bytes: 100 * MIB, objectBytes: 100 * MIB }) / MIB
  })
  t.deepEqual(budgets, [240, 150, 35, 32, 32])
})

test('a session that is in use or logged in is not the oldest anonymous one', t => {
  const { sessions, store, clock } = oneManager()
  const anonymous = new AnonymousSessions({
    clock,
    view: key => [...sessions].find(session => session.key === key),
    isAnonymous: session => !session.has('user'),
  })
  store.onChange(change => anonymous.changed(change))
  const [user, busy] = ['user', 'busy', 'idle'].map(id => sessions.create({ id, attributes: [[id, 1]] }))
  clock.nowMs += 5_000
  busy?.touch()
  const evict = (): string | undefined => {
    const oldest = anonymous.oldest()
    oldest?.invalidate()
    return oldest?.id
  }
  t.deepEqual([evict(), evict(), evict()], ['idle', 'busy', undefined])
  user?.delete('user')
  sessions.commit(user!)
  t.is(evict(), 'user')
})

test('a login within one application keeps a session from being evicted', async t => {
  const options = { maxActiveSessions: 2, isAnonymous: (session: Session) => !session.has('user') }
  const sim = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: options }),
  })
  await sim.started('a')
  const { sessions } = sim.node('a')
  const scope = new AttributeScope({ application: 'shop' })
  for (const id of ['user', 'first', 'second']) sessions.create({ id, scope, attributes: [[id, 1]] })
  t.deepEqual([...sessions.ids()].sort(), ['second', 'user'])
})
