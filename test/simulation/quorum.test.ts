import test from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import { resolveSessionsOptions } from '../../lib/cluster/sessions-options.js'
import { readyAnswer } from '../../lib/http/index.js'
import type { SessionsOptions } from '../../lib/index.js'
import { APIS, type Api } from './http/shop.js'
import { Shops } from './http/shops.js'

async function twoOfThree(api?: Api): Promise<Shops> {
  const shops = new Shops(1, () => ({ quorum: 2 }), api)
  await shops.group.started('a', 'b', 'c')
  await shops.group.run(500)
  return shops
}

const readyOf = ({ group }: Shops, name: string): string => readyAnswer(group.node(name).cluster).body

for (const api of APIS) {
  test(`${api}: a server that is cut off stops within 4 s, and the others go on`, async t => {
    const shops = await twoOfThree(api)
    const { jar } = await shops.request('c', '/login/ann/plain')
    shops.group.partition(['a', 'b'], ['c'])
    await shops.group.run(4_000)
    t.is((await shops.request('c', '/read', jar)).status, 503)
    t.is((await shops.request('c', '/login/bob/plain')).status, 503)
    t.is(readyOf(shops, 'c'), '{"ready":false,"reason":"no quorum"}')
    t.like(await shops.request('a', '/write/tea/small', jar), { user: 'ann' })
    shops.group.heal()
    await shops.group.runUntil(() => readyOf(shops, 'c') === '{"ready":true}', { within: 20_000 })
    t.like(await shops.request('c', '/read?items=tea', jar), { items: ['tea'] })
  })

  test(`${api}: a write that is short of copies gets no success`, async t => {
    const shops = await twoOfThree(api)
    const { jar } = await shops.request('c', '/login/ann/plain')
    shops.group.partition(['a', 'b'], ['c'])
    // express-session has made its headers by then, so its response breaks.
    t.is((await shops.request('c', '/write/tea/small', jar)).status, api === 'middleware' ? 503 : 0)
  })
}

test('one broken link, one pause or one death takes no quorum away', async t => {
  const shops = await twoOfThree()
  const { group } = shops
  const holdsFor = async (names: readonly string[]): Promise<void> => {
    for (let step = 0; step < 100; step++) {
      await group.run(100)
      t.deepEqual(
        names.filter(name => !group.node(name).cluster.sessions.hasQuorum),
        [],
      )
    }
  }
  for (const pair of ['ab', 'ac', 'bc']) {
    group.partition([pair[0]!], [pair[1]!])
    await holdsFor(['a', 'b', 'c'])
    group.heal()
    await group.run(20_000)
  }
  group.pause('a')
  await holdsFor(['b', 'c'])
  group.resume('a')
  t.is((await shops.request('a', '/login/ann/plain')).status, 200)
  await group.run(20_000)
  group.crash('b')
  await holdsFor(['a', 'c'])
})

test('with backup, one broken link or one paused server fails no write', async t => {
  const shops = new Shops(1, () => ({ manager: 'backup', partitions: 8, quorum: 2 }))
  await shops.group.started('a', 'b', 'c')
  await shops.group.run(2_000)
  const write = async (names: readonly string[]): Promise<void> => {
    for (let step = 0; step < 16; step++) {
      for (const name of names) {
        const { jar } = await shops.request(name, '/login/ann/plain')
        t.like(await shops.request(name, '/write/tea/small', jar), { user: 'ann' }, `${name}, ${step}`)
      }
      await shops.group.run(1_000)
    }
  }
  shops.group.partition(['a'], ['c'])
  await write(['a', 'b', 'c'])
  shops.group.heal()
  await shops.group.run(20_000)
  shops.group.pause('c')
  await write(['a', 'b'])
})

test('a session server without its quorum shows a web server no session', async t => {
  const shops = new Shops(1, name => ({ manager: 'backup', partitions: 8, quorum: 2, weight: name === 'web' ? 0 : 1 }))
  await shops.group.started('a', 'b', 'c', 'web')
  await shops.group.run(2_000)
  const jars = []
  for (let user = 0; user < 12; user++) jars.push((await shops.request('web', `/login/${user}/plain`)).jar)
  shops.group.partition(['a'], ['b', 'c'])
  await shops.group.run(8_000)
  for (const jar of jars) {
    t.is((await shops.request('b', '/logout', jar)).status, 200)
    t.like(await shops.request('web', '/read', jar), { user: undefined })
  }
})

for (const [manager, cutMs] of [
  ['delta', 0],
  ['delta', 2_000],
  ['delta', 20_000],
  ['backup', 0],
  ['backup', 20_000],
] as const) {
  test(`${manager}: a server that has forgotten a logout gives no quorum to one that was cut off for ${cutMs} ms`, async t => {
    const shops = new Shops(1, () => ({ quorum: 2, ...(manager === 'backup' && { manager, partitions: 8 }) }))
    const { group } = shops
    await group.started('a', 'b', 'c')
    await group.run(2_000)
    const { jar } = await shops.request('c', '/login/ann/plain')
    const stolen = new Map([...jar].filter(([name]) => name === 'tribeline.sid'))
    await group.run(500)
    group.partition(['a', 'b'], ['c'])
    await group.run(cutMs)
    t.is((await shops.request('b', '/logout', jar)).status, 200)
    group.crash('a')
    group.heal()
    group.partition(['a', 'c'], ['b'])
    await group.started('a')
    await group.run(10_000)
    for (const name of ['a', 'c']) t.is((await shops.request(name, '/read', stolen)).status, 503, name)
    group.heal()
    await group.run(20_000)
    for (const name of ['a', 'b', 'c'])
      t.like(await shops.request(name, '/read', stolen), { status: 200, user: undefined }, name)
  })
}

test('a quorum returns if the servers that were lost are replaced', async t => {
  const shops = await twoOfThree()
  const { group } = shops
  const isReady = (name: string): boolean => readyOf(shops, name) === '{"ready":true}'
  group.partition(['a'], ['b', 'c', 'd', 'e', 'f'])
  await group.run(10_000)
  group.crash('b')
  await group.started('d')
  await group.run(5_000)
  t.true(['c', 'd'].every(isReady), 'after one has fallen silent and one has ended')

  group.partition(['d'], ['c', 'e', 'f'])
  await group.run(10_000)
  await group.started('e', 'f')
  await group.run(5_000)
  t.true(['c', 'e', 'f'].every(isReady), 'after both have fallen silent')
})

test('the first server starts without its quorum, and the status says so', async t => {
  const shops = new Shops(1, () => ({ quorum: 2 }))
  const [a] = await shops.group.started('a')
  const report = AdminService.of(a!.cluster).report()
  await shops.group.run(5_000)
  t.deepEqual((await report).problems, ['a has no quorum, so its requests get status 503'])
  await shops.group.started('b')
  await shops.group.run(500)
  t.is(readyOf(shops, 'a'), '{"ready":true}')
})

test('a quorum is refused where it has no meaning, and chooses the default of copies', t => {
  const copiesOf = (options: SessionsOptions): unknown => resolveSessionsOptions(options, 'host').sessions.copies
  const home = { open: () => t.fail() }
  for (const odd of [{ home }, { ack: 'none' }, { copies: 0 }, { backupIntervalMs: 100 }, { quorum: 1.5 }] as const) {
    t.throws(() => copiesOf({ quorum: 2, ...odd }), { message: /sessions\.quorum/ })
  }
  t.deepEqual(
    [{}, { copies: 'all' as const }, { manager: 'backup' as const }].map(more => copiesOf({ quorum: 3, ...more })),
    [2, 'all', 2],
  )
})
