// Real servers get more requests than they can serve. Redis uses its default port, so this needs a network namespace of its own.
import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { loopbackGroup } from '../../bench/harness/loopback.js'
import { OLD_STORES, startServer } from '../deployments/old-stores.js'
import { until } from '../helpers/loopback-cluster.js'
import { temporaryFolder } from '../helpers/temporary-folder.js'
import type { Application } from './server.js'
import { type Kind, type Server, Site, UNCOUNTED } from './site.js'

const MIXED: readonly Kind[] = ['browser', 'browser', 'browser', 'api', 'api', 'cache', 'limiter']
const SHED = 'guest read: status 503'
/** With long turns, a new server seems ready before it counts, so two members briefly count one key. The manual allows a few hits. */
const UNCOUNTED_MAX = 5

const SITES: Record<string, Application & { kinds?: readonly Kind[]; persists?: true; visitors?: number }> = {
  'the defaults': {},
  persist: { persists: true },
  backup: { options: { sessions: { manager: 'backup' } } },
  // The turns stay long, because no backlog lasts.
  'backup and a light overload': { options: { sessions: { manager: 'backup' } }, visitors: 160 },
  'a quorum': { options: { sessions: { quorum: 2 } } },
  'sessions in Redis': { hasRedis: true },
  'the store for express-session': { hasStore: true },
  'the store and backup': { hasStore: true, options: { sessions: { manager: 'backup' } } },
  'only caches and limiters': { kinds: ['cache', 'limiter'] },
  'a database pool of ten': { poolSize: 10 },
  'mostly public pages behind the middleware': { kinds: [...Array<Kind>(8).fill('guest'), 'browser', 'api'] },
}

for (const [title, { kinds = MIXED, persists, visitors = 450, ...application }] of Object.entries(SITES)) {
  test.serial(`with ${title}, every response is right during a rush, a join and a drain`, async t => {
    if (application.hasRedis) t.teardown(await startServer(OLD_STORES['connect-redis']!))
    const site = new Site(t, persists ? { options: { persist: temporaryFolder() } } : application)
    const [first] = await site.add(3)
    await first!.worker.ask('fill', { count: 2_000, bytes: 1_000 })
    await site.rush(visitors, kinds)
    await site.serve(2_500)
    t.deepEqual(site.faults, {})
    await site.add()
    await site.serve(800)
    t.is(await site.servers.shift()!.worker.ask('drain', null), 0)
    await site.serve(500)
    await site.calm()
    const { [UNCOUNTED]: uncounted = 0, ...faults } = site.faults
    t.deepEqual(faults, {})
    t.true(uncounted <= UNCOUNTED_MAX, `${uncounted} uncounted hits`)
    t.false(site.warnings.has('TRIBELINE_STALE_SESSION'))
  })
}

test.serial('with two servers, every response is right during a short rush', async t => {
  const site = new Site(t)
  await site.add(2)
  await site.rush(300, MIXED)
  await site.serve(2_200)
  await site.calm()
  t.deepEqual(site.faults, {})
})

for (const visitors of [60, 110]) {
  test.serial(
    `with backup, every response is right while ${visitors} visitors fill turns that are not split`,
    async t => {
      const site = new Site(t, { options: { sessions: { manager: 'backup' } } })
      await site.add(3)
      await site.rush(visitors, MIXED)
      await site.serve(3_000)
      await site.calm()
      t.deepEqual(site.faults, {})
    },
  )
}

for (const guests of [16, 23]) {
  test.serial(
    `no request overtakes a write or a logout while ${guests} guests fill turns that are not split`,
    async t => {
      const site = new Site(t)
      const [writer, , busy] = await site.add(3)
      await site.rush(guests, ['guest'], busy)
      await site.serve(100)
      const choose = (page: string): Server => (page === 'read' || page === 'replay' ? busy! : writer!)
      const visitor = async (kind: Kind): Promise<void> => {
        for (let visits = 0; visits < 6; visits++) await site.visit(kind, choose)
      }
      await Promise.all((['api', 'api', 'api', 'browser', 'browser', 'browser'] as const).map(visitor))
      t.deepEqual(site.faults, {})
    },
  )
}

for (const kind of ['guest', 'writer'] as const) {
  test.serial(`the first overload by a ${kind} names the library that has switched the queue off`, async t => {
    const site = new Site(t, { alsoLoads: '@fastify/under-pressure' })
    const [busy] = await site.add(2)
    await site.rush(150, [kind], busy)
    await site.serve(300)
    t.regex(
      await busy!.worker.ask('warnings', null),
      /queue is off, because @fastify\/under-pressure is loaded.*requestQueue/,
    )
  })
}

test.serial('an overloaded server says so, and a new one gets its sessions', async t => {
  const site = new Site(t, { renderMs: 40 })
  const [old] = await site.add()
  await old!.worker.ask('fill', { count: 5_000, bytes: 3_000 })
  await site.rush(20, ['guest'])
  await until(() => site.warnings.has('TRIBELINE_OVERLOAD'))
  t.regex(await site.get(old!, '/admin/api/report'), /web1 is overloaded: requests have waited up to \d+ ms/)
  const metrics = await site.get(old!, '/admin/metrics')
  t.true(Number(/^tribeline_request_queue_wait_seconds\S* (.*)/m.exec(metrics)?.[1]) > 0.25)
  const [added] = await site.add()
  t.is(await added!.worker.ask('size', null), 5_000)
  t.deepEqual(site.faults, {})
})

test.serial('an overloaded server that was paused fails its probe until it has caught up', async t => {
  const site = new Site(t)
  const [paused, other] = await site.add(2)
  await site.rush(150, ['guest'], paused)
  await until(() => site.warnings.has('TRIBELINE_OVERLOAD'))
  t.deepEqual(site.faults, {})
  for (const { worker } of site.servers) process.kill(worker.pid, 'SIGSTOP')
  await delay(1_500)
  process.kill(paused!.worker.pid, 'SIGCONT')
  t.is(await site.get(paused!, '/ready'), 'status 503')
  t.is(await Promise.race([site.get(paused!, '/read/page'), delay(2_000, 'waits')]), 'waits')
  process.kill(other!.worker.pid, 'SIGCONT')
  await until(() => site.isReady(paused!))
  await site.serve(150)
})

test.serial('pages that render after an unbounded query fail no probe, and cause a warning', async t => {
  const site = new Site(t, { poolSize: 1_000 })
  await site.add(2)
  await site.rush(150, ['guest'], site.servers[0])
  await site.serve(900)
  t.is(site.faults['a failed probe'], undefined)
  t.true(site.warnings.has('TRIBELINE_OVERLOAD'))
})

test.serial('a server that is busy with public pages keeps up with the writes of the others', async t => {
  const site = new Site(t, { renderMs: 40 })
  const [writer, , busy] = await site.add(3)
  await site.rush(8, ['public'], busy)
  await site.serve(75)
  await site.visit('browser', async page => {
    if (page === 'read') return busy!
    await writer!.worker.ask('fill', { count: 2_000, bytes: 10 })
    return writer!
  })
  t.deepEqual(site.faults, {})
})

test.serial('a new server is not ready without the sessions of one that is busy with public pages', async t => {
  const site = new Site(t, { renderMs: 40 }, loopbackGroup(2, 'static'))
  const [old] = await site.add()
  await old!.worker.ask('fill', { count: 100, bytes: 10 })
  await site.rush(28, ['public'])
  await site.serve(75)
  const size = site.add().then(([added]) => added!.worker.ask('size', null))
  await Promise.race([size, site.serve(450)])
  await site.calm()
  t.is(await size, 100)
})

const SHEDDERS: readonly (readonly [Application, visitors: number])[] = [
  [{ shedder: 'toobusy-js' }, 60],
  [{ shedder: 'toobusy-js' }, 500],
  [{ shedder: 'toobusy-js', maxEventLoopDelay: 300 }, 150],
  [{ shedder: '@fastify/under-pressure' }, 150],
  [{ shedder: '@fastify/under-pressure', maxEventLoopDelay: 100, options: { requestQueue: true } }, 150],
]

for (const [application, visitors] of SHEDDERS) {
  test.serial(`${JSON.stringify(application)} keeps shedding the load of ${visitors} visitors`, async t => {
    const site = new Site(t, application)
    await site.add()
    await site.rush(visitors, ['guest'])
    for (let round = 0; round < 3; round++) {
      await site.serve(300)
      delete site.faults[SHED]
      await t.notThrowsAsync(until(() => SHED in site.faults, 10_000))
    }
  })
}
