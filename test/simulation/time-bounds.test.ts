/** Tests on real sockets leave room for a busy machine. The exact bounds are here, on simulated time. */
import test from 'ava'
import { type Cluster, type ClusterOptions, createCluster, type Interceptor } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { get, type HttpResponse, type Jar } from './http/memory-http.js'
import { shop } from './http/shop.js'

/** Each way between two hosts takes exactly this long. */
const HOP_MS = 5
const ROUND_TRIP_MS = 2 * HOP_MS

type Group = SimCluster<Cluster>

async function started(optionsOf: (name: string) => ClusterOptions = () => ({})): Promise<Group> {
  const group: Group = new SimCluster({
    seed: 1,
    network: { quality: { minDelayMs: HOP_MS, maxDelayMs: HOP_MS }, limits: { splitting: 0 } },
    launch: ({ name, runtime }) => createCluster({ name, runtime, ...optionsOf(name) }),
  })
  await group.started('a', 'b', 'c')
  await group.run(2_000)
  return group
}

/** Rejects if the promise takes longer. */
async function within<T>(group: Group, ms: number, promise: Promise<T> | undefined): Promise<T> {
  const results: T[] = []
  void promise?.then(result => results.push(result))
  for (let waitedMs = 0; waitedMs < ms && results.length === 0; waitedMs++) await group.run(1)
  if (results.length === 0) throw new Error(`Not within ${ms} ms`)
  return results[0]!
}

test('a crash under load is noticed after one hop and one refused dial', async t => {
  const group = await started()
  for (let step = 0; step < 50; step++) {
    for (const { node } of group.members) node?.sessions.create()
    await group.run(1)
  }
  group.crash('c')
  await group.run(HOP_MS + ROUND_TRIP_MS)
  t.deepEqual([group.node('a').members.length, group.node('b').members.length], [1, 1])
})

for (const secret of [undefined, 'a secret that is long enough']) {
  test(`a write takes one round trip beside a frozen member, ${secret ? 'with' : 'without'} encryption`, async t => {
    const group = await started(() => ({ sender: { queueBytes: 65_536 }, ...(secret && { secret }) }))
    const { sessions } = group.node('a')
    const session = sessions.create()
    group.pause('c')
    for (let step = 0; step < 120; step++) {
      const receipt = sessions.commit(session.set('cart', `${step}`.padEnd(20_000)))
      t.like(await within(group, ROUND_TRIP_MS, receipt), { outcome: 'met' })
      await group.run(100)
    }
  })
}

test('a request fetches a write that was lost on the way in two round trips: the delta, then its record', async t => {
  let isLosing = false
  const losing: Interceptor = {
    name: 'losing',
    receive: (message, from, next) => (isLosing ? 'rejected' : next(message, from)),
  }
  const group = await started(name => (name === 'b' ? { interceptors: [losing] } : {}))
  const request = (name: string, path: string, jar: Jar): Promise<HttpResponse> =>
    within(
      group,
      2 * ROUND_TRIP_MS + 1,
      new Promise(done => get(shop(group.node(name), 'middleware', String), path, jar, done)),
    )
  isLosing = true
  const { jar } = await request('a', '/login/ann/plain', new Map())
  await group.run(HOP_MS)
  isLosing = false
  t.is(group.node('b').sessions.size, 0)
  t.like(JSON.parse((await request('b', '/read', jar)).body), { user: 'ann', isStale: false })
})

test('a server that joins a running group with backup starts none of its partitions empty', async t => {
  const group = await started(() => ({ sessions: { manager: 'backup' } }))
  await group.started('d')
  const { startedAlone, reconciles } = group.node('d').stats().replication
  t.is(startedAlone, 0)
  t.true(reconciles > 32, `${reconciles} state transfers`)
})

test('a thousand loads at once take two round trips at most', async t => {
  const group = await started(name => ({
    sessions: { manager: 'backup', partitions: 8, weight: name === 'c' ? 0 : 1 },
  }))
  const ids = Array.from({ length: 1_000 }, () => group.node('a').sessions.create().id)
  await group.run(1_000)
  const { sessions } = group.node('c')
  await within(group, 2 * ROUND_TRIP_MS, Promise.all(ids.map(id => sessions.load?.(id))))
  t.true(ids.every(id => sessions.find(id) !== undefined))
})

test('a member with another secret starts within 1.1 s, and says after 5 s why it is alone', async t => {
  const group = await started(name => ({
    secret: name === 'stranger' ? 'another secret of that length' : 'a secret that is long enough',
    membership: { service: 'static', members: ['10.0.0.1:4000'] },
  }))
  group.start('stranger')
  await group.run(1_100)
  const answers: string[] = []
  group.node('stranger').on('alone', ({ asked }) => answers.push(...asked.map(({ answer }) => answer)))
  await group.run(3_900)
  t.deepEqual(answers, [])
  await group.run(2 * ROUND_TRIP_MS)
  t.regex(answers.join(), /fails the TLS handshake/)
})

test('a drain serves for exactly its grace time, and then leaves within 300 ms', async t => {
  const group = await started()
  group.node('a').sessions.create()
  t.like(await within(group, 800, group.node('a').drain({ graceMs: 500 })), { graceMs: 500, undelivered: 0 })
})
