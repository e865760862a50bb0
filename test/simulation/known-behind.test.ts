import test from 'ava'
import type { Api } from './http/shop.js'
import { Shops } from './http/shops.js'

async function three(api: Api): Promise<Shops> {
  const shops = new Shops(1, undefined, api)
  await shops.group.started('a', 'b', 'c')
  return shops
}

for (const api of ['middleware', 'store with routeCookie'] as const) {
  test(`${api}: a server that lacks a login refuses its client until it has it, also after further writes`, async t => {
    const shops = await three(api)
    shops.group.partition(['a', 'b'], ['c'])
    const login = await shops.request('a', '/login/ann/regenerate')
    const { jar } = await shops.request('a', '/write/tea/small', login.jar)
    for (const waitMs of [0, 0, 20_000]) {
      await shops.group.run(waitMs)
      const refused = await shops.request('c', '/read', jar)
      t.deepEqual([refused.status, refused.jar], [503, jar])
    }
    t.is((await shops.request('c', '/read')).status, 200, 'other clients are served')
    shops.group.heal()
    await shops.group.runUntil(() => shops.group.node('c').cluster.sessions.size === 1, { within: 20_000 })
    t.like(await shops.request('c', '/read', jar), { user: 'ann' })
  })

  test(`${api}: a server that lacks a logout refuses its client, after a minute only if another cookie names the write`, async t => {
    const shops = await three(api)
    const login = await shops.request('c', '/login/ann/plain')
    await shops.group.run(100)
    shops.group.partition(['a', 'b'], ['c'])
    const { jar } = await shops.request('a', '/logout', login.jar)
    await shops.group.run(58_000)
    const decisive = new Map([...jar].filter(([name]) => !/^tribeline_seen(\.\d)?$/.test(name)))
    t.is((await shops.request('c', '/read', decisive)).status, 503)
    await shops.group.run(2_000)
    t.is((await shops.request('c', '/read', decisive)).status, 200)
    t.is((await shops.request('c', '/read', jar)).status, 503)
  })

  test(`${api}: a server that lacks another write refuses its client while the writer is out of reach`, async t => {
    const shops = await three(api)
    const login = await shops.request('a', '/login/ann/plain')
    await shops.group.run(100)
    shops.group.partition(['a', 'b'], ['c'])
    const { jar } = await shops.request('a', '/write/tea/small', login.jar)
    await shops.group.run(6_000)
    t.like(await shops.request('c', '/read', jar), { status: 503, jar })
  })
}

test('a login that died with all servers is not awaited, and neither is a forged one', async t => {
  const shops = await three('middleware')
  const { jar } = await shops.request('a', '/login/ann/plain')
  for (const name of ['a', 'b', 'c']) shops.group.crash(name)
  await shops.group.started('a', 'b')
  t.like(await shops.request('a', '/read', jar), { status: 200, user: undefined })

  shops.group.partition(['a'], ['b'])
  const login = await shops.request('a', '/login/ann/plain')
  const forged = login.jar.get('tribeline_seen.id')?.replace(/~\w+~/, '~zzzzzzzz~') ?? ''
  t.is((await shops.request('b', '/read', login.jar)).status, 503)
  t.is((await shops.request('b', '/read', new Map([['tribeline_seen.id', forged]]))).status, 200)
})
