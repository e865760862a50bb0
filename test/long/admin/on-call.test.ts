import { tracingChannel } from 'node:diagnostics_channel'
import test, { type ExecutionContext } from 'ava'
import Keyv from 'keyv'
import Keyv6 from 'keyv6'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { ThrottlerStorageTribeline } from '../../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { runRecipe } from '../../helpers/recipes.js'
import { startCommand } from '../../helpers/simulated-commands.js'
import { Site } from './on-call-site.js'

const DAY = { windowMs: 86_400_000, window: 'first-hit' } as const

const loginLimiter = (cluster: Cluster, more = {}): RateLimiterTribeline =>
  new RateLimiterTribeline({ cluster, prefix: 'login', points: 1, duration: 60, blockDuration: 86_400, ...more })

/** Each hit says whether it is allowed. The limit is one hit. */
const LIMITERS: Readonly<
  Record<string, [key: string, open: (cluster: Cluster) => (user: string) => Promise<boolean>]>
> = {
  'rate-limiter-flexible': [
    'ann',
    cluster => {
      const limiter = loginLimiter(cluster)
      return user => limiter.consume(user).then(Boolean, () => false)
    },
  ],
  'rate-limiter-flexible with two prefixes': [
    'by-user:ann',
    cluster => {
      loginLimiter(cluster, { keyPrefix: 'by-address' })
      const limiter = loginLimiter(cluster, { keyPrefix: 'by-user' })
      return user => limiter.consume(user).then(Boolean, () => false)
    },
  ],
  'express-rate-limit': [
    'ann',
    cluster => {
      const store = new RateLimitStore({ cluster, prefix: 'login', exact: true, window: 'first-hit' })
      store.init(DAY)
      return async user => (await store.increment(user)).totalHits <= 1
    },
  ],
  NestJS: [
    'ann:default',
    cluster => {
      const storage = new ThrottlerStorageTribeline({ cluster, prefix: 'login' })
      return async user => !(await storage.increment(user, DAY.windowMs, 1, DAY.windowMs, 'default')).isBlocked
    },
  ],
}

test('while all members hang, status and the metrics do not claim that there are no sessions', async t => {
  const site = new Site(() => {})
  await site.begin(['a', 'worker'])
  site.node('a').sessions.create()
  const metrics = async () =>
    (await site.done(metricsText(AdminService.of(site.node('worker')), { scope: 'cluster' }))).text
  const status = startCommand(site, 'status', '--watch')
  await site.runUntil(() => status.out().includes('1 member, 1 session'), { within: 60_000 })
  t.regex(await metrics(), /^tribeline_cluster_sessions 1$/m)
  site.pause('a')
  t.notRegex(await metrics(), /^tribeline_cluster_sessions /m)
  await site.run(10_000)
  t.regex(status.out(), /Problems: 1 member, an unknown number of sessions/)
  t.notRegex(status.out().split('1 session').at(-1)!, / 0 sessions/)
})

for (const [limiter, [key, open]] of Object.entries(LIMITERS)) {
  test(`${limiter}: two commands lift a block, and it stays lifted after a crash of all members`, async t => {
    const site = new Site(open, { persist: true })
    const hits = await site.begin()
    for (const user of ['ann', 'joanna']) for (const hit of hits) await site.done(hit(user))
    t.false(await site.done(hits[0]('ann')))
    const found = await site.cli('keys', 'login', '--match', 'ann*')
    t.regex(found.out, new RegExp(`^ *COUNT +TIME LEFT +KEY(\\n *(\\d|blocked) +23 h +${key})+$`))
    t.regex((await site.cli('get', 'login', key)).out, /^ *COUNT +TIME LEFT\n *\d +23 h/)
    t.like(await site.cli('delete', 'login', key), { code: 0, out: 'Deleted 1 key of login', err: '' })
    for (const name of ['a', 'b', 'c']) site.crash(name)
    const [, hit] = await site.begin()
    t.deepEqual([await site.done(hit('ann')), await site.done(hit('joanna'))], [true, false])
  })
}

test('a key without the numbers of a limiter is read and deleted in all limiters that have no prefix', async t => {
  const site = new Site(cluster =>
    [5, 100].map(limit => {
      const store = new RateLimitStore({ cluster })
      store.init({ ...DAY, limit })
      return store
    }),
  )
  const [stores] = await site.begin()
  const users = ['ann', 'bob', 'x'.repeat(200)]
  for (const store of stores) for (const user of users) await site.done(store.increment(user))
  t.regex((await site.cli('get', 'rl:', 'ann')).out, /^ *COUNT +TIME LEFT(\n *1 +23 h){2}$/)
  t.like(await site.cli('delete', 'rl:', 'ann', users[2]!, '86400000/5:bob'), { code: 0, err: '' })
  t.deepEqual(await site.keys('rl:'), ['86400000/100:bob'])
  t.is((await site.cli('delete', 'rl:', 'ann')).code, 1)
})

test('a key that a store has hashed because of its length is found by its whole text', async t => {
  const site = new Site(loginLimiter)
  const [limiter] = await site.begin()
  const key = 'x'.repeat(200)
  await site.done(limiter.consume(key))
  t.is((await site.cli('get', 'login', key)).code, 0)
  t.is((await site.cli('delete', 'login', key)).code, 0)
  t.deepEqual(await site.keys('login'), [])
})

const CACHES: Readonly<Record<string, [key: string, open: (cluster: Cluster) => Pick<Keyv, 'get' | 'set'>]>> = {
  'Keyv 5': ['page:7', cluster => new Keyv({ store: new KeyvTribeline({ cluster }) })],
  'a namespace': ['page:7', cluster => new Keyv({ store: new KeyvTribeline({ cluster }), namespace: 'shop' })],
  'no key prefix': ['page:7', cluster => new Keyv({ store: new KeyvTribeline({ cluster }), useKeyPrefix: false })],
  'two namespaces': [
    'shop:page:7',
    cluster => ['blog', 'shop'].map(namespace => new Keyv({ store: new KeyvTribeline({ cluster }), namespace }))[1]!,
  ],
  'Keyv 6 with a namespace': [
    'shop::page:7',
    cluster => new Keyv6({ store: new KeyvTribeline({ cluster }), namespace: 'shop' }) as never,
  ],
  'Keyv 6': ['page:7', cluster => new Keyv6({ store: new KeyvTribeline({ cluster }) }) as never],
}

for (const [cache, [key, open]] of Object.entries(CACHES)) {
  test(`a cache entry is found, read and deleted by the key of the application: ${cache}`, async t => {
    const site = new Site(open)
    const [a, , c] = await site.begin()
    await site.done(Promise.all([a.set('page:7', { price: 0 }, 3_600_000), a.set('other', 1)]))
    t.regex(
      (await site.cli('keys', 'keyv', '--match', 'page:*')).out,
      new RegExp(`^ *SIZE.*\\n *\\d+ B +59 min +${key}$`),
    )
    t.like(await site.cli('get', 'keyv', key), { code: 0, out: '{\n  "price": 0\n}' })
    t.is((await site.cli('delete', 'keyv', key)).code, 0)
    t.deepEqual(await site.done(Promise.all([c.get('page:7'), c.get('other')])), [undefined, 1])
  })
}

test('a key has one name, whichever member responds, if the members use different prefixes', async t => {
  const site = new Site(cluster => loginLimiter(cluster, { keyPrefix: cluster.name === 'c' ? 'api' : 'web' }))
  const [web, , api] = await site.begin()
  await site.done(Promise.all([web.consume('ann'), api.consume('ann')]))
  t.deepEqual((await site.keys('login', '--match', 'ann*')).sort(), ['api:ann', 'web:ann'])
  t.like(await site.cli('delete', 'login', 'ann'), { code: 1, out: 'Deleted 0 keys of login' })
  t.is((await site.cli('delete', 'login', 'api:ann')).code, 0)
  t.deepEqual(await site.keys('login'), ['web:ann'])
  await site.done(Promise.all([api.consume('ann'), api.consume('web:ann')]))
  t.deepEqual(await site.keys('login', '--match', 'web:*'), ['web:ann'], 'a prefix selects only its own keys')
  await site.done(site.node('c').leave())
  t.deepEqual(
    (await site.keys('login', '--match', 'ann*')).sort(),
    ['ann', 'api:ann'],
    'no member knows the prefix api',
  )
})

for (const [version, Cache] of Object.entries({ 5: Keyv, 6: Keyv6 as unknown as typeof Keyv })) {
  test(`get shows the values that Keyv ${version} has escaped as the application has set them`, async t => {
    const site = new Site(cluster => new Cache({ store: new KeyvTribeline({ cluster }) }))
    const [cache] = await site.begin(['a'])
    const texts = { smile: ':)', other: ':base64:aGk=' }
    await site.done(Promise.all([cache.set('texts', texts), cache.set('bytes', Buffer.from('hi'))]))
    t.deepEqual((await site.json('get', 'keyv', 'texts')).items[0].value, texts)
    t.is((await site.cli('get', 'keyv', 'bytes')).out, '<Buffer 68 69>')
  })
}

test('clear --match deletes what keys --match lists, on all members and on disk', async t => {
  const open = (cluster: Cluster) =>
    [cluster.map('cache', { persist: true }), cluster.counters('hits', { persist: true })] as const
  const site = new Site(open, { persist: true })
  const all = await site.begin()
  for (const key of ['page:1', ...Array.from({ length: 1_000 }, (_, n) => `user:${n}`)]) {
    all[0][0].set(key, 1)
    for (const [, hits] of all) hits.add(key, 1, DAY)
  }
  await site.run(1_000)
  for (const name of ['cache', 'hits']) {
    t.like(await site.cli('clear', name, '--match', 'user:*'), { code: 2 })
    t.like(await site.json('clear', name, '--match', 'user:*', '--yes'), { deleted: 1_000, confirmed: true })
  }
  for (const name of ['a', 'b', 'c']) site.crash(name)
  for (const [cache, hits] of await site.begin())
    t.deepEqual([[...cache.keys()], Array.from(hits.entries(), ([key]) => key)], [['page:1'], ['page:1']])
})

test('each key that is printed works in get and delete, and none reaches the terminal as it is', async t => {
  const site = new Site(cluster => cluster.map<string>('odd'))
  const [a, b] = await site.begin()
  const odd = ['', 'a b', "'a'", '--yes', '-h', '\u001b[2J', 'a\nb', '\\u{41}', '$(id)', 'x'.repeat(20_000)]
  for (const key of odd) a.set(key, `\u001b[2J${key.length}`)
  const { out } = await site.cli('keys', 'odd')
  const printed = out
    .split('\n')
    .slice(1)
    .map(line => line.replace(/^ *[\d.]+ \w+ +- {2}/, ''))
  t.is(printed.length, odd.length)
  for (const text of printed) t.regex((await site.cli('get', 'odd', text)).out, /^\?\[2J\d+$/, text.slice(0, 20))
  t.like(await site.json('delete', 'odd', ...printed), { deleted: odd.length, confirmed: true, absent: [] })
  t.is(b.size, 0)
})

test('get shows values that JSON cannot express, and the beginning of one that fills a whole message', async t => {
  const site = new Site(cluster => cluster.map('values'))
  const [a] = await site.begin()
  a.set('rich', new Map([[1n, new Date(0)]]))
  a.set('large', 'x'.repeat(800_000))
  a.set('largest', '"'.repeat(1_048_000))
  t.is((await site.cli('get', 'values', 'rich')).out, 'Map(1) { 1n => 1970-01-01T00:00:00.000Z }')
  t.is((await site.cli('get', 'values', 'large')).out.length, 800_000)
  t.like(await site.cli('get', 'values', 'largest'), { code: 0, err: 'The value is too large to be shown whole' })
  t.deepEqual(await site.keys('values', '--largest', '--limit', '2'), ['largest', 'large'])
})

test('a list of many pages has each key once, although each member has a row for it', async t => {
  const site = new Site(cluster => cluster.counters('hits'))
  const all = await site.begin()
  const keys = Array.from({ length: 2_500 }, (_, n) => `user${n}`)
  for (const counters of all) for (const [n, key] of keys.entries()) counters.add(key, 1 + ((n * 7) % 2_500), DAY)
  await site.run(100)
  t.deepEqual((await site.keys('hits', '--limit', '5000')).sort(), keys.toSorted())
  const { keys: largest } = await site.json('keys', 'hits', '--largest', '--limit', '3')
  t.like(largest, [{ count: 7_500 }, { count: 7_497 }, { count: 7_494 }])
  t.like(await site.cli('keys', 'hits'), { code: 0, err: 'There are more: raise --limit, or use --list' })
  t.like(await site.json('clear', 'hits', '--yes'), { deleted: 7_500, confirmed: true })
  for (const counters of all) t.deepEqual([...counters.entries()], [])
})

test('an application lists its counts, with one entry for each key and window', async t => {
  const site = new Site(cluster => cluster.counters('hits'))
  const [a, b, c] = await site.begin()
  for (const counters of [a, b]) counters.add('ann', 2, DAY)
  a.add('ann', 1, { windowMs: 366 * DAY.windowMs })
  a.add('bob', 1, { windowMs: 50, window: 'first-hit' })
  await site.run(100)
  const entries = [...c.entries()].sort(([, x], [, y]) => x.count - y.count)
  t.deepEqual(entries, [
    ['ann', { ...c.get('ann', { windowMs: 366 * DAY.windowMs }), window: 'aligned', windowMs: 366 * DAY.windowMs }],
    ['ann', { count: 4, resetAt: c.get('ann', DAY).resetAt, window: 'first-hit' }],
  ])
})

test('clear ends only when all members and the disk have it', async t => {
  const site = new Site(cluster => cluster.map('codes', { persist: true }), { persist: true })
  const maps = await site.begin()
  for (let n = 0; n < 20_000; n++) maps[1].set(`code${n}`, n)
  t.like(await site.cli('clear', 'codes'), { code: 2 })
  t.like(await site.cli('clear', 'codes', '--yes'), { code: 0, out: 'Deleted 20,000 keys of codes' })
  t.deepEqual(
    maps.map(map => map.size),
    [0, 0, 0],
  )
  for (const name of ['a', 'b', 'c']) site.crash(name)
  t.deepEqual(
    (await site.begin()).map(map => map.size),
    [0, 0, 0],
  )
})

test('a name or key that does not exist is an error, and presence is read-only', async t => {
  const site = new Site(cluster => [cluster.map('both'), cluster.counters('both'), cluster.presence('online')] as const)
  const [[map, , online]] = await site.begin()
  map.set('one', 1)
  online.track('room:7', { user: 'ann' })
  const expect = async (args: string[], code: number, pattern: RegExp): Promise<void> => {
    const result = await site.cli(...(args as [string]))
    t.is(result.code, code, args.join(' '))
    t.regex(`${result.out}\n${result.err}`, pattern)
  }
  for (const args of [['keys'], ['get', 'a'], ['delete', 'a'], ['clear', '--yes'], ['subscribe', '*']])
    await expect([args[0]!, 'typo', ...args.slice(1)], 1, /No member has opened .* "typo"/)
  await expect(['keys'], 0, /^both +map +1 key, .*\nboth +counters +0 counts, .*\nonline +presence +1 entry, /m)
  await expect(['keys', 'no name'], 2, /^NAME must be /m)
  await expect(['keys', 'both'], 2, /--kind must be map or counters/)
  await expect(['keys', 'both', '--kind', 'map', '--match', 'x'.repeat(300)], 2, /--match must be a glob/)
  await expect(['keys', 'both', '--kind', 'counters'], 1, /No key was found/)
  await expect(['get', 'both', 'two', '--kind', 'map'], 1, /both has no key two/)
  await expect(['delete', 'both', 'one', 'two', '--kind', 'map'], 1, /Deleted 1 key of both\nboth has no key two/)
  await expect(['keys', 'online'], 0, /ENTRIES +KEY\n +1 +room:7/)
  await expect(['get', 'online', 'room:7'], 0, /^a \{"user":"ann"\}/)
  await expect(['delete', 'online', 'room:7'], 2, /presence is read-only/)
  await expect(['clear', 'online', '--yes'], 2, /presence is read-only/)
})

const INCIDENTS: Readonly<Record<string, [cause: (site: Site<unknown>) => unknown, problem: RegExp]>> = {
  'a member hangs': [site => site.pause('c'), /^c (is missing, so it )?has not confirmed it$/m],
  'a member was killed': [site => site.crash('c'), /^c is missing, so it has not confirmed it$/],
  'a member is cut off from the others': [site => site.partition(['c'], ['a', 'b']), /has not confirmed it/],
  'a member receives nothing from the others': [
    site => ['a', 'b'].map(name => site.cut([name], ['c'])),
    /has not confirmed it/,
  ],
  'all disks fail': [
    site => Object.values(site.folders).map(({ volume }) => (volume.fails = () => 'EIO')),
    /could not store it on its disk/,
  ],
}

for (const [incident, [cause, problem]] of Object.entries(INCIDENTS)) {
  test(`the exit code says that a delete is not confirmed: ${incident}`, async t => {
    const site = new Site(cluster => cluster.map('codes', { persist: true }), { persist: true })
    const [a] = await site.begin()
    await site.done(a.setAcked('4711', 'ann', { copies: 'all' }))
    cause(site)
    const { code, out, err } = await site.cli('delete', 'codes', '4711')
    t.deepEqual([code, out], [1, 'Deleted 1 key of codes'])
    t.regex(err, problem)
  })
}

test('status has a row for a member that is blocked for 800 ms of each second', async t => {
  const site = new Site(cluster => cluster.map('codes'))
  await site.begin()
  const command = startCommand(site, 'status')
  for (let second = 0; second < 30 && command.code === undefined; second++) {
    site.pause('c')
    await site.run(800)
    site.resume('c')
    await site.run(200)
  }
  t.regex(command.out(), /^c +\S+ +ready/m)
})

test('a single member confirms a change, and members without the name need not', async t => {
  const site = new Site(cluster => (cluster.name === 'b' ? cluster.map('own') : undefined))
  const [, own] = await site.begin()
  own?.set('one', 1)
  t.like(await site.cli('delete', 'own', 'one'), { code: 0, err: '' })
})

test('a command ends if the member hangs in the middle of a clear', async t => {
  const site = new Site(cluster => cluster.map('cache'))
  const [a] = await site.begin(['a'])
  for (let n = 0; n < 20_000; n++) a.set(`page${n}`, n)
  const command = startCommand(site, 'clear', 'cache', '--yes')
  await site.runUntil(() => a.size === 0, { within: 10_000 })
  site.pause('a')
  await site.runUntil(() => command.code !== undefined, { within: 60_000 })
  t.is(command.code, 1)
  t.regex(command.err(), /^(Still working after \d+ s\n)*a did not respond, so the result is unknown\. Try again$/)
})

test('the event log has the name, action and count of a change, but no key or value', async t => {
  const site = new Site(cluster => cluster.map('codes'))
  const [a] = await site.begin()
  for (const key of ['secret1', 'secret2', 'secret3']) a.set(key, 'secret')
  await site.cli('delete', 'codes', 'secret1', 'secret2')
  await site.cli('clear', 'codes', '--yes')
  const texts = (await site.done(AdminService.of(site.node('c')).events())).map(({ text }) => text)
  t.deepEqual(texts.slice(0, 2), ['Cleared the map codes: 1 key deleted', 'Deleted 2 keys of the map codes'])
  t.notRegex(texts.join(), /secret/)
})

test('subscribe prints messages, goes on without its member, and costs the application nothing if it is killed', async t => {
  const site = new Site(cluster => cluster.pubsub('events'))
  const buses = await site.begin()
  const command = startCommand(site, 'subscribe', 'events', 'order.*')
  const says = (pattern: RegExp) => site.runUntil(() => pattern.test(command.err() + command.out()), { within: 20_000 })
  await says(/Waiting for messages/)
  for (const subject of ['user.new', 'order.paid']) buses[2].publish(subject, { note: '\u009b2J' })
  await says(/paid/)
  t.is(command.out(), 'c order.paid {"note":"\\u009b2J"}')
  const [first, ...rest] = site.members
    .map(({ node }) => node!)
    .sort((x, y) => (x.channel.local.id < y.channel.local.id ? -1 : 1))
  await site.done(first!.leave())
  await says(/Some messages may be missing here/)
  rest[0]!.pubsub('events').publish('order.sent', 7)
  await says(/order\.sent 7/)
  command.kill()
  await site.run(20_000)
  for (const member of rest) t.is(member.pubsub('events').stats().gaps, 0)
})

test('a subscriber that cannot keep up is told so, and the member keeps little for it', async t => {
  const site = new Site(cluster => cluster.pubsub('events'))
  const [a] = await site.begin(['a'])
  const command = startCommand(site, 'subscribe', 'events', '*', '--json')
  await site.runUntil(() => command.err() !== '', { within: 20_000 })
  for (let n = 0; n < 100; n++) a.publish('large', 'x'.repeat(100_000))
  await site.run(3_000)
  command.interrupt()
  await site.runUntil(() => command.code !== undefined, { within: 20_000 })
  t.is(command.code, 0)
  t.regex(command.err(), /Some messages may be missing/)
  t.is(command.out().split('\n').length, 18)
})

test('logout --all needs --yes, ends all sessions, and says if a member is missing', async t => {
  const site = new Site(({ sessions }) => sessions, { persist: true })
  const all = await site.begin()
  for (let n = 0; n < 2_500; n++) all[n % 3]!.commit(Object.assign(all[n % 3]!.create(), { principal: `user${n}` }))
  for (const args of [['--all'], ['ann', '--all', '--yes'], []]) t.is((await site.cli('logout', ...args)).code, 2)
  t.like(await site.cli('logout', '--all', '--yes'), { code: 0, out: 'Ended 2,500 sessions' })
  const events = await site.done(AdminService.of(site.node('a')).events())
  t.deepEqual(
    events.flatMap(({ text }) => (/log/i.test(text) ? text : [])),
    ['Logged out all users: 2,500 sessions ended', 'Forced logout of more than 100 users'],
  )
  for (const name of ['a', 'b', 'c']) site.crash(name)
  const [a, b, c] = await site.begin()
  t.deepEqual([a.size, b.size, c.size], [0, 0, 0])
  a.create()
  site.crash('c')
  t.like(await site.json('logout', '--all', '--yes'), { sessions: 1, confirmed: false, problems: ['c is missing'] })
})

test('a logout of a user or a session fails if a member cannot confirm it', async t => {
  const site = new Site(cluster => cluster)
  const [a] = await site.begin()
  const bob = a.sessions.create()
  await site.done(Promise.all([a.users.login(a.sessions.create(), 'ann'), a.users.login(bob, 'bob')]))
  site.partition(['a', 'b', 'cli'], ['c'])
  await site.run(60_000)
  const ofUser = await site.cli('logout', 'ann')
  t.like(ofUser, { code: 1, out: 'ann is logged out of 1 session' })
  t.regex(ofUser.err, /^Some members have not confirmed it/)
  t.like(await site.cli('logout', '--session', bob.id), { code: 1, err: 'c is missing' })
  site.heal()
  await site.run(60_000)
  t.is((await site.cli('logout', 'ann')).code, 0)
})

test('a space around the name of a user is neither overlooked nor removed', async t => {
  const site = new Site(cluster => cluster)
  const [{ sessions, users }] = await site.begin()
  await site.done(Promise.all(['bob', 'ann', ' ann'].map(user => users.login(sessions.create(), user))))
  const hint = /^The name begins or ends with a space\. Without it, bob has a session/
  for (const [args, out] of [
    [['logout', 'bob '], '"bob " had no session'],
    [['sessions', '--user', 'bob '], 'No session was found'],
  ] as const) {
    const result = await site.cli(args[0], ...args.slice(1))
    t.like(result, { code: 1, out })
    t.regex(result.err, hint)
  }
  t.regex((await site.cli('sessions')).out, /… +" ann" /)
  t.like(await site.cli('logout', ' ann'), { code: 0, out: '" ann" is logged out of 1 session' })
  t.deepEqual(
    ['bob', 'ann', ' ann'].map(user => users.count(user)),
    [1, 1, 0],
  )
  const events = await site.done(AdminService.of(site.node('a')).events())
  t.deepEqual(
    events.flatMap(({ text }) => (text.includes('logout') ? text : [])),
    ['Forced logout of " ann"', 'Forced logout of "bob "'],
  )
})

for (const manager of ['delta', 'backup'] as const) {
  test(`sessions --largest finds the sessions and attributes that use the memory: ${manager}`, async t => {
    const site = new Site(({ sessions }) => sessions, { sessions: { manager } })
    const [a] = await site.begin()
    for (let n = 0; n < 200; n++)
      a.create({
        attributes: [
          ['cart', n],
          ['report', 'x'.repeat(((n * 7) % 200) * 1_024)],
        ],
      })
    const { code, out } = await site.cli('sessions', '--largest', '--limit', '2')
    t.is(code, 0)
    t.regex(out, /^ *SIZE +SESSION .*\n199\.\d KiB .* report cart\n198\.\d KiB .* report cart$/)
  })
}

function warningsOf(t: ExecutionContext, code: string): string[] {
  const texts: string[] = []
  const note = (warning: Error & { code?: string }): unknown => warning.code === code && texts.push(warning.message)
  process.on('warning', note)
  t.teardown(() => process.off('warning', note))
  return texts
}

test.serial('from 80 % of the session limit on, a warning, the status and the metrics show it', async t => {
  const warnings = warningsOf(t, 'TRIBELINE_NEARLY_FULL')
  const site = new Site(({ sessions }) => sessions, { sessions: { maxMemoryBytes: 10 * 2 ** 20 } })
  const [a] = await site.begin(['a'])
  const sessions = Array.from({ length: 70 }, () => a.create({ attributes: [['report', 'x'.repeat(100_000)]] }))
  await site.run(5_000)
  t.like(await site.cli('status'), { code: 0 })
  t.deepEqual(warnings, [])
  // No session is created from here on.
  for (const session of sessions) void a.commit(session.set('more', 'x'.repeat(25_000)))
  await site.run(60_000)
  const { code, out } = await site.cli('status')
  t.is(code, 1)
  t.regex(out, /^ {2}a uses 83 % of its limit for sessions$/m)
  t.regex(out, /^sessions +8\.\d MiB of 10\.0 MiB +83 % +a$/m)
  t.is(warnings.length, 1)
  t.regex(warnings.join(), /^Member a uses 83 % of sessions\.maxMemoryBytes \(10485760\)/)
  const { text } = await site.done(metricsText(AdminService.of(site.node('a'))))
  t.regex(text, /^tribeline_limit_usage_ratio\{member="a",kind="sessions"\} 0\.83/m)
  t.regex(text, /^tribeline_limit_max_bytes\{member="a",kind="sessions"\} 10485760$/m)
})

test('status shows each limit, and a full one is a problem only if it refuses data', async t => {
  const open = (cluster: Cluster) => {
    new KeyvTribeline({ cluster, maxSize: 500 })
    cluster.map('plain')
    cluster.pubsub('events')
    cluster.presence('online')
    return cluster.presence('rooms', { maxBytes: 10_240 })
  }
  const site = new Site(open, { sessions: { maxActiveSessions: 10, isAnonymous: () => true } })
  const [, rooms] = await site.begin()
  for (let n = 0; n < 9; n++) rooms.track('room', n)
  for (let n = 0; n < 9; n++) site.node('a').sessions.create()
  const { out } = await site.cli('status')
  t.deepEqual(out.match(/^ {2}\S.*/gm), ['  b uses 88 % of its limit for presence rooms'])
  for (const row of [
    /^sessions +[\d.]+ KiB, no limit +- /m,
    /^sessions in the heap +[\d.]+ \w+ of 512\.0 MiB +0 % /m,
    /^number of sessions +9 of 10 +90 % /m,
    /^counters and Keyv stores +0 B of 128\.0 MiB +0 % /m,
    /^presence +0 B of 32\.0 MiB /m,
    /^presence rooms +8\.9 KiB of 10\.0 KiB +88 % +b$/m,
    /^pub\/sub buffers +0 B of 136\.0 MiB /m,
    /^keyv +map +0 keys, 0 B +500 keys, 128\.0 MiB shared +a, b, c$/m,
    /^plain +map +0 keys, 0 B +none /m,
  ])
    t.regex(out, row)
})

test.serial('Keyv calls, exact hits and RPC are traced, without keys or values', async t => {
  const site = new Site(cluster => ({
    cache: new Keyv({ store: new KeyvTribeline({ cluster }) }),
    hits: cluster.counters('hits'),
    rpc: cluster.channel.rpc('search', request => (request === 'bad secret' ? Promise.reject(new Error('secret')) : 1)),
  }))
  const [{ cache, hits, rpc }] = await site.begin()
  const traces: unknown[] = []
  for (const name of ['keyv', 'counters.exact', 'rpc.request']) {
    const { asyncEnd } = tracingChannel(`tribeline.${name}`)
    const note = (message: unknown): unknown =>
      traces.push([name, ...Object.values(message as object).map(String)].join(' '))
    asyncEnd.subscribe(note)
    t.teardown(() => asyncEnd.unsubscribe(note))
  }
  const b = site.node('b').channel.local
  const calls = async (): Promise<void> => {
    await cache.set('secret', 'secret')
    await cache.get('secret')
    await cache.delete('secret')
    await cache.get('secret')
    await cache.clear()
    hits.add('secret', 1, DAY)
    await hits.add('secret', 1, { ...DAY, exact: true })
    await rpc.call(b, 'secret')
    await t.throwsAsync(rpc.call(b, 'bad secret'))
    await t.throwsAsync(rpc.call(b, 'secret', { timeoutMs: -1 }))
    await AdminService.of(site.node('a')).events()
  }
  await site.done(calls())
  t.deepEqual(traces, [
    ...['set met', 'get hit', 'delete', 'get miss', 'clear'].map(call => `keyv keyv ${call}`),
    'counters.exact hits',
    ...['complete', 'failed', 'Error: INVALID_OPTION'].map(result => `rpc.request search ${result}`),
  ])
})

test('the blocks of the recipes for Fastify and better-auth can be found, and long keys are still hashed', async t => {
  const site = new Site(cluster => cluster)
  const [a] = await site.begin(['a'])
  type Call = (...args: unknown[]) => Promise<unknown>
  const store = runRecipe<{ incr: Call }>(
    '@fastify/rate-limit',
    a,
    "new Store().child({ routeInfo: { method: 'POST', url: '/login' } })",
  )
  const consume = runRecipe<Call>('better-auth', a, 'consume')
  await site.run(1_000)
  for (const key of ['192.0.2.7', 'x'.repeat(5_000)]) {
    await site.done(new Promise(resolve => store.incr(key, resolve, 60_000)))
    await site.done(consume(`${key}|/sign-in`, { window: 60, max: 1 }))
  }
  t.deepEqual(await site.keys('fastify', '--match', '192.0.2.7*'), ['192.0.2.7 POST /login 60000'])
  t.deepEqual(await site.keys('auth', '--match', '192.0.2.7*'), ['192.0.2.7|/sign-in'])
  t.is((await site.keys('auth')).length + (await site.keys('fastify')).length, 4)
})

test('a pattern finds IPv6 addresses, and reports the keys that it skips because of a possible namespace', async t => {
  const site = new Site(cluster => new KeyvTribeline({ cluster, name: 'cache' }))
  const [store] = await site.begin(['a'])
  await site.done(Promise.all(['/geo/192.0.2.7', '/geo/2001:db8::7', 'users::ann'].map(key => store.set(key, 1))))
  t.deepEqual(await site.keys('cache', '--match', '*2001:db8::7*'), ['/geo/2001:db8::7'])
  t.like(await site.json('clear', 'cache', '--match', '/geo/*', '--yes'), { deleted: 2, skipped: undefined })
  t.like(await site.json('clear', 'cache', '--match', 'u*', '--yes'), { deleted: 0, skipped: 1 })
  t.regex(JSON.stringify(await site.cli('keys', 'cache', '--match', 'u*')), /Skipped 1 key/)
})
