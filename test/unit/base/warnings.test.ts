import test, { type ExecutionContext } from 'ava'
import sinon from 'sinon'
import { Warnings } from '../../../lib/base/warnings.js'
import { warnNotStored } from '../../../lib/http/requests/respond/refusal.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { oneManager } from '../../helpers/session-managers.js'
import { leave, settled } from '../../simulation/counters.js'

/** Returns a function that gives the warnings since its last call, as `code message`. */
function watch(t: ExecutionContext): () => string[] {
  const lines: string[] = []
  const stub = sinon.stub(process, 'emitWarning').callsFake((text, options) => {
    lines.push(`${options?.code?.replace('TRIBELINE_', '')} ${text}`)
  })
  t.teardown(() => stub.restore())
  return () => lines.splice(0)
}

function heads(lines: readonly string[], words: number): string[] {
  return lines.map(line => line.split(/\s/, words).join(' '))
}

async function member(t: ExecutionContext) {
  const sim = new SimCluster<Cluster>({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime }) })
  t.teardown(() => leave(sim))
  const [cluster] = (await sim.started('a')) as [Cluster]
  return { sim, cluster }
}

test.serial('a call with an unknown option throws', async t => {
  const { sim, cluster } = await member(t)
  const { sessions, users, channel } = cluster
  const warnings = watch(t)
  const [topic, rpc] = [channel.topic('t', { receive() {} }), channel.rpc('r')]
  const calls: Record<string, (options: never) => unknown> = {
    create: options => sessions.create(options),
    find: options => sessions.find('id', options),
    commit: options => sessions.commit(sessions.create(), options),
    changeId: options => sessions.create().changeId(options),
    invalidate: options => sessions.create().invalidate(options),
    login: options => users.login(sessions.create(), 'ann', options),
    logout: options => users.logout(sessions.create(), options),
    endAll: options => users.endAll('ann', options),
    end: options => users.end('id', options),
    pubsub: options => Reflect.apply(cluster.pubsub, cluster, ['p', options]),
    subscribe: options => cluster.pubsub('p').subscribe('s', () => {}, options),
    listPrincipals: options => users.listPrincipals(options),
    send: options => channel.send(1, options),
    topic: options => topic.send(Buffer.of(1), options),
    request: options => rpc.request(1, options),
  }
  for (const [name, call] of Object.entries(calls)) {
    await settled(sim, call({} as never))
    for (const option of ['misspelt', 'isCleanup', 'formerId'])
      await t.throwsAsync(
        async () => call({ [option]: 1 } as never),
        { code: 'INVALID_OPTION', message: new RegExp(option) },
        name,
      )
  }
  const session = sessions.create({ id: 'id', deferred: true, hexId: true, maxLifetime: 9, attributes: [] })
  const known = { ack: 'none', keepId: true, signOn: true, roles: [], maxSessions: 2, whenFull: 'refuse' } as const
  await settled(sim, users.login(session, 'ann', known))
  await settled(sim, users.endAll('ann', { except: session, copies: 1 }))
  await settled(sim, channel.send(1, { signal: new AbortController().signal }))
  await settled(sim, rpc.request(1, { signal: new AbortController().signal }))
  t.deepEqual(warnings(), [])
})

test.serial('the error of a listener is a warning if nobody listens to listenerError', async t => {
  const { sim, cluster } = await member(t)
  const { sessions, users } = cluster
  const warnings = watch(t)
  const fail = (): never => {
    throw new Error('oops')
  }
  const map = cluster.map('m').on('set', fail)
  sessions.on('destroyed', fail)
  users.on('ended', fail)
  for (let round = 0; round < 2; round++) {
    await settled(sim, users.login(sessions.create(), 'ann'))
    await settled(sim, users.endAll('ann'))
    map.set('k', round)
  }
  t.deepEqual(
    heads(warnings(), 9).sort(),
    ['a map has failed: Error:', 'destroyed has failed: Error: oops', 'ended has failed: Error: oops'].map(
      text => `LISTENER_FAILED A listener of ${text}`,
    ),
  )
  cluster
    .map('heard')
    .on('set', fail)
    .on('listenerError', () => {})
    .set('k', 1)
  t.deepEqual(warnings(), [])
})

test.serial('a change of a map after the member has left gives one warning', async t => {
  const { sim, cluster } = await member(t)
  const warnings = watch(t)
  const maps = (['set', 'setAcked', 'delete', 'deleteAcked', 'clear'] as const).map(
    call => [call, cluster.map(call)] as const,
  )
  for (const [, map] of maps) map.set('k', 1)
  await settled(sim, cluster.leave())
  t.deepEqual(warnings(), [])
  for (const [call, map] of maps) {
    for (let round = 0; round < 2; round++) await map[call]('k', {})
    t.deepEqual(heads(warnings(), 1), ['MAP_CLOSED'], call)
  }
})

test.serial('a map that asks for persist without a folder warns in production, except in a client', async t => {
  const sim = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ runtime, mode: name as 'member' | 'client' }),
  })
  const [server, client] = await sim.started('member', 'client')
  const warnings = watch(t)
  server!.map('development', { persist: true })
  const { env } = process
  process.env = { ...env, NODE_ENV: 'production' }
  t.teardown(() => void (process.env = env))
  server!.counters('hits')
  for (const cluster of [server!, client!]) cluster.map('codes', { persist: true })
  t.deepEqual(heads(warnings(), 2), ['DISK map:codes'])
})

test.serial('a function as an attribute gives one warning, unless it is excluded', t => {
  const warnings = watch(t)
  const { sessions } = oneManager({ exclude: 'helper' })
  const session = sessions.create()
  for (let round = 0; round < 2; round++) sessions.commit(session.set('total', () => 1).set('helper', () => 2))
  t.deepEqual(heads(warnings(), 5), ['FUNCTION_ATTRIBUTE The session attribute "total"'])
})

test.serial('a value that the store refuses does not count as a large attribute', t => {
  const warnings = watch(t)
  const { sessions, store } = oneManager()
  const views = [sessions.create(), sessions.create({ deferred: true })]
  for (const call of ['create', 'write'] as const) sinon.stub(store, call).throws(new Error('too large'))
  for (const view of views) t.throws(() => sessions.commit(view.set('huge', 'x'.repeat(70_000))))
  t.deepEqual(warnings(), [])
})

test.serial('requests that fail in the same way give one warning a minute', t => {
  const warnings = watch(t)
  for (const text of ['"a" has 10 bytes', '"a" has 11 bytes', '"b" has 10 bytes']) warnNotStored(new Error(text))
  t.deepEqual(heads(warnings(), 2), ['SESSION_NOT_STORED "a"', 'SESSION_NOT_STORED "b"'])
  let nowMs = 0
  const source = new Warnings({ monotonic: () => nowMs })
  const counts = [0, 59_999, 60_000].map(atMs => {
    nowMs = atMs
    for (let cause = 0; cause < 20; cause++) source.emit('TRIBELINE_SESSION_NOT_STORED', 'text', `${cause}`)
    return warnings().length
  })
  t.deepEqual(counts, [10, 0, 10])
})
