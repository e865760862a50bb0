import test from 'ava'
import { settled } from './counters.js'
import type { Jar } from './http/memory-http.js'
import { Shops } from './http/shops.js'

const seats = (jar: Jar): string[] => [...jar.keys()].filter(name => /^tribeline_seen(\.\d)?$/.test(name)).sort()

/** A browser that has written on these members, a while ago. */
async function written(on: string, members = 'abc'): Promise<{ shops: Shops; jar: Jar }> {
  const shops = new Shops(1, undefined, 'middleware')
  await shops.group.started(...members)
  let { jar } = await shops.request('a', '/login/ann/plain')
  for (const name of on) ({ jar } = await shops.request(name, `/write/${name}/small`, jar))
  await shops.group.run(2_000)
  return { shops, jar }
}

test('each member deletes its own last-write cookie once all have the write', async t => {
  let { shops, jar } = await written('abc')
  for (const [name, left] of [
    ['a', 2],
    ['a', 2],
    ['b', 1],
    ['c', 0],
  ] as const) {
    ;({ jar } = await shops.request(name, '/read', jar))
    t.is(seats(jar).length, left)
  }
})

for (const [title, on, members] of [
  ['a sticky client', 'a', 'abc'],
  ['members that share seats', 'bea', 'abcde'],
] as const) {
  test(`a read changes no cookie with ${title}`, async t => {
    const { shops, jar } = await written(on, members)
    t.deepEqual((await shops.request('a', '/read', jar)).jar, jar)
  })
}

test('the cookie stays while a member lacks a write, also one that the request does not name yet', async t => {
  const { shops, jar: before } = await written('ba')
  shops.group.partition(['a', 'b'], ['c'])
  const { jar } = await shops.request('a', '/write/tea/small', before)
  for (const waitMs of [0, 1_000, 20_000]) {
    await shops.group.run(waitMs)
    for (const sent of [before, jar]) t.deepEqual((await shops.request('a', '/read', sent)).jar, sent)
  }
  shops.group.heal()
  await shops.group.run(20_000)
  t.deepEqual(seats((await shops.request('a', '/read', jar)).jar), ['tribeline_seen.1'])
})

test('read-your-writes holds if a write overtakes the response that deletes the cookie', async t => {
  const { shops, jar: before } = await written('ba')
  t.false((await shops.request('a', '/read', before)).jar.has('tribeline_seen'))
  shops.group.partition(['a', 'b'], ['c'])
  const jar = new Map((await shops.request('a', '/write/tea/small', before)).jar)
  jar.delete('tribeline_seen')
  t.like(await shops.request('c', '/read', jar), { status: 503 })
})

test('a seat and its spare are not deleted at the same time', async t => {
  let { shops, jar } = await written('ba')
  await shops.request('a', '/read', jar)
  ;({ jar } = await shops.request('a', '/write/tea/small', jar))
  for (const [waitMs, left] of [
    [2_000, 3],
    [4_000, 2],
    [0, 2],
    [6_000, 1],
  ] as const) {
    await shops.group.run(waitMs)
    ;({ jar } = await shops.request('a', '/read', jar))
    t.is(seats(jar).length, left)
  }
})

test('the cookies are also deleted after a rolling restart', async t => {
  let { shops, jar } = await written('abc')
  for (const name of 'abc') {
    await settled(shops.group, shops.group.node(name).cluster.drain({ graceMs: 0 }))
    shops.group.crash(name)
    await shops.group.started(name)
  }
  for (const name of 'bc') ({ jar } = await shops.request(name, `/write/${name}2/small`, jar))
  await shops.group.run(2_000)
  for (const name of 'abc') ({ jar } = await shops.request(name, '/read', jar))
  t.deepEqual(seats(jar), [])
})
