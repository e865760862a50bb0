import test from 'ava'
import Keyv from 'keyv'
import Keyv6 from 'keyv6'
import { AdminService } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import type { Entries } from '../../../lib/state/entries/entries.js'
import { type SimulatedCommand, startCommand, startCommandWith } from '../../helpers/simulated-commands.js'
import { Site } from './on-call-site.js'

const DAY = { windowMs: 86_400_000, window: 'first-hit' } as const
const cacheOf = (cluster: Cluster, namespace: string): Keyv =>
  new Keyv({ store: new KeyvTribeline({ cluster }), namespace })

async function ended(site: Site<unknown>, command: SimulatedCommand) {
  await site.runUntil(() => command.code !== undefined, { within: 90_000 })
  return { code: command.code, out: command.out(), err: command.err() }
}

const piped = (site: Site<unknown>, text: string | Uint8Array, ...args: string[]) =>
  ended(site, startCommandWith({ piped: text }, site, 'delete', '--stdin', ...args))

const SKIPPED =
  '\nSkipped 2 keys, because the text before "::" may be a namespace of Keyv 6. ' +
  "To include such keys, begin the pattern with that text, as in 'users::*'"
const NAMESPACES: Record<string, [prefix: string, open: (cluster: Cluster) => Pick<Keyv, 'get' | 'set'>]> = {
  'the only namespace': ['users:', cluster => cacheOf(cluster, 'users')],
  'one of two namespaces': ['users:', cluster => ['orders', 'users'].map(name => cacheOf(cluster, name))[1]!],
  'a namespace whose members have stopped': [
    'users:',
    cluster => cacheOf(cluster, cluster.name === 'a' ? 'users' : 'orders'),
  ],
  'a namespace of Keyv 6': [
    'users::',
    cluster => new Keyv6({ store: new KeyvTribeline({ cluster }), namespace: 'users' }) as never,
  ],
}
for (const [title, [prefix, open]] of Object.entries(NAMESPACES)) {
  test(`full names work in get, delete and --match: ${title}`, async t => {
    const site = new Site(open)
    const [cache] = await site.begin(['a', 'b'])
    await site.done(Promise.all(['ann', 'bob', 'eve'].map(name => cache.set(name, name))))
    if (title.includes('stopped')) await site.done(site.node('a').leave())
    t.like(await site.cli('get', 'keyv', `${prefix}ann`), { code: 0, out: 'ann' })
    t.like(await site.cli('delete', 'keyv', `${prefix}ann`), { code: 0, out: 'Deleted 1 key of keyv' })
    t.deepEqual(await site.cli('clear', 'keyv', '--match', 'u*', '--yes'), {
      code: 0,
      out: 'Deleted 0 keys of keyv',
      err: `No key of keyv matches 'u*'${prefix === 'users::' ? SKIPPED : ''}`,
    })
    t.like(await site.cli('clear', 'keyv', '--match', 'users:*', '--yes'), { code: 0, out: 'Deleted 2 keys of keyv' })
    t.is(site.node('b').map('keyv').size, 0)
  })
}

test('a pattern without the namespace of Keyv 6 clears paths that begin with a digit', async t => {
  const site = new Site(cluster => new Keyv6({ store: new KeyvTribeline({ cluster }), namespace: 'pages' }))
  const [pages] = await site.begin(['a'])
  await site.done(Promise.all(['/about', '/2026/prices', '/2026/terms', '/404'].map(path => pages.set(path, 'old'))))
  for (const pattern of ['/2026/*', '/*'])
    t.deepEqual(await site.cli('clear', 'keyv', '--match', pattern, '--yes'), {
      code: 0,
      out: 'Deleted 2 keys of keyv',
      err: '',
    })
})

test('delete refuses a name that two keys have, and prints an exact name for each', async t => {
  const site = new Site(cluster => new RateLimiterTribeline({ cluster, keyPrefix: 'web', points: 9, duration: 600 }))
  const [limiter] = await site.begin(['a'])
  await site.done(Promise.all(['ann', 'web:ann', 'bob'].map(key => limiter.consume(key))))
  t.deepEqual(await site.cli('delete', 'rlflx', 'web:ann', 'bob'), {
    code: 1,
    out: 'Deleted 1 key of rlflx',
    err: 'Not deleted: rlflx has 2 keys with the name web:ann. Use one of these: stored=web:web:ann stored=web:ann',
  })
  t.regex((await site.cli('get', 'rlflx', 'web:ann')).err, /has 2 keys with the name/)
  t.is((await site.cli('delete', 'rlflx', 'stored=web:ann')).code, 0)
  t.deepEqual(
    [await site.done(limiter.get('ann')), (await site.done(limiter.get('web:ann')))?.consumedPoints],
    [null, 1],
  )
})

const AWKWARD = [
  '',
  ' ',
  'a b',
  "'a'",
  'a',
  '--yes',
  '-',
  '\u001b[2J',
  'a\nb',
  'a\r',
  '\\u{41}',
  'A',
  '$(id)',
  '\ufeffa',
]
  .concat(['stored=a', 'stored=stored=a', 'keyv:b', 'می\u200cخواهم', 'x'.repeat(32_000)])
  .flatMap(key => [key, `keep ${key}`])
for (const kind of ['map', 'Keyv', 'counters'] as const) {
  test(`a pipe deletes exactly the listed keys, in several batches and awkward ones too: ${kind}`, async t => {
    const site = new Site<(key: string) => unknown>(cluster => {
      if (kind === 'counters') return (key: string) => cluster.counters('keyv').add(key.slice(0, 1_000), 1, DAY)
      const cache = kind === 'Keyv' ? cacheOf(cluster, 'keyv') : cluster.map('keyv')
      return (key: string) => cache.set(key, 1)
    })
    const all = await site.begin(['a', 'b'])
    const keys = [...AWKWARD, ...Array.from({ length: 2_100 }, (_, n) => `product:${n}`)]
    for (const write of all) write('first')
    await site.run(1_000)
    await site.done(Promise.all(all.flatMap(write => keys.map(write))))
    const lines = async (...args: string[]): Promise<string[]> =>
      (await site.cli('keys', 'keyv', '--list', ...args)).out.split('\n')
    const [listed, kept] = [await lines(), await lines('--match', 'keep *')]
    t.deepEqual([listed.length, kept.length], [keys.length + 1, AWKWARD.length / 2])
    const doomed = listed.filter(line => !kept.includes(line))
    t.like(await piped(site, `${doomed.join('\n')}\n`, 'keyv'), { code: 0, err: '' })
    t.deepEqual(new Set(await lines()), new Set(kept))
    const events = await site.done(AdminService.of(site.node('a')).events())
    t.is(events.filter(({ text }) => text.startsWith('Deleted')).length, 1)
  })
}

test('a list that is cut or empty says so on stderr, and an input is read as editors save it', async t => {
  const site = new Site(cluster => cluster.map('cache'))
  const [map] = await site.begin(['a'])
  for (let n = 0; n < 120; n++) map.set(`product:${n}`, n)
  for (const args of [['--json'], ['--list', '--limit', '7'], ['--largest']])
    t.regex((await site.cli('keys', 'cache', ...args)).err, /^There are more: raise --limit/)
  const none = { code: 1, out: '', err: "No key of cache matches 'user:*'" }
  t.deepEqual(await site.cli('keys', 'cache', '--match', 'user:*', '--list'), none)
  t.deepEqual(await piped(site, '', 'cache'), { code: 0, out: 'Deleted 0 keys of cache', err: 'The input has no keys' })
  t.like(await piped(site, 'product:7\n', 'cache', 'product:8'), { code: 2 })
  t.is(map.size, 120)
  t.like(await piped(site, '\ufeffproduct:7\r\n\r\nproduct:7\r\ngone\r\n', 'cache'), {
    code: 1,
    out: 'Deleted 1 key of cache',
  })
  t.like(await piped(site, 'product:8\rproduct:1', 'cache'), { code: 0, out: 'Deleted 2 keys of cache' })
  t.deepEqual([map.size, map.has('product:1'), map.has('product:10')], [117, false, true])
})

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')
const ENCODINGS: Record<string, (text: string) => Buffer> = {
  'UTF-8': text => Buffer.from(text),
  'UTF-8 with a byte order mark': text => Buffer.from(`\ufeff${text}`),
  'UTF-16 as PowerShell writes it': text => utf16(`\ufeff${text}`),
  'big-endian UTF-16': text => utf16(`\ufeff${text}`).swap16(),
}
for (const [title, encode] of Object.entries(ENCODINGS)) {
  test(`a list is read with any line ends, and without the last one: ${title}`, async t => {
    const site = new Site(cluster => cluster.map('cache'))
    const [map] = await site.begin(['a'])
    for (const end of ['\n', '\r\n', '\r'])
      for (const last of ['', end]) {
        map.delete('a')
        for (const key of ['café', '緑茶 🍵', 'a\r\nb', '\u001b', 'product:7']) map.set(key, 1)
        const { out } = await site.cli('keys', 'cache', '--list')
        map.set('a', 1)
        const list = encode(out.replaceAll('\n', end) + last)
        t.deepEqual(await piped(site, list, 'cache'), { code: 0, out: 'Deleted 5 keys of cache', err: '' })
        t.deepEqual([...map.keys()], ['a'])
      }
  })
}

test('a list in another encoding deletes nothing, and the error names the encodings that are read', async t => {
  const site = new Site(cluster => cluster.map('cache'))
  const [map] = await site.begin(['a'])
  map.set('tea', 1)
  const lists = {
    'UTF-16 without a byte order mark': utf16('tea\r\n'),
    'big-endian UTF-16 without a byte order mark': utf16('tea\r\n').swap16(),
    'UTF-32': utf16('\ufeff\0t\0e\0a\0\n\0'),
    'Latin-1': Buffer.from('tea\r\ncafé\r\n', 'latin1'),
    'UTF-16 appended to UTF-8': Buffer.concat([Buffer.from('tea\n'), utf16('milk\r\n')]),
  }
  for (const [title, list] of Object.entries(lists)) {
    const { code, err } = await piped(site, list, 'cache')
    t.is(code, 2, title)
    t.regex(err, /must be text in UTF-8, or in UTF-16 with a byte order mark/, title)
  }
  t.is(map.size, 1)
  map.set('a\u001fb', 1)
  t.like(await piped(site, 'a\u001fb\n', 'cache'), { code: 0, out: 'Deleted 1 key of cache' })
})

test('JSON keeps the structure of a value that has other types', async t => {
  const site = new Site(cluster => cluster.map('values'))
  const [map] = await site.begin(['a'])
  const value = { name: 'चाय', at: new Date(0), tags: new Set([1n]), byId: new Map([[7, Buffer.from('hi')]]) }
  map.set('rich', Object.assign(value, { self: value, none: undefined, list: [Number.NaN] }))
  map.set('plain', { name: 'Tea' })
  const [item] = (await site.json('get', 'values', 'rich')).items
  t.is(typeof item.value, 'string')
  t.deepEqual(item.data, {
    name: 'चाय',
    at: { $date: '1970-01-01T00:00:00.000Z' },
    tags: { $set: [{ $bigint: '1' }] },
    byId: { $map: [[7, { $base64: 'aGk=' }]] },
    self: { $circular: true },
    none: { $undefined: true },
    list: [{ $number: 'NaN' }],
  })
  t.deepEqual(Object.keys((await site.json('get', 'values', 'plain')).items[0]), ['bytes', 'value'])
})

test('text in any script is printed as it is, but no direction mark or hidden joiner', async t => {
  const site = new Site(cluster => cluster.map('texts'))
  const [map] = await site.begin(['a'])
  const texts = ['می\u200cخواهم', 'क्\u200dष', '👩\u200d💻', '緑茶\u3000二杯', 'ชาเขียว']
  for (const text of texts) map.set(text, text)
  map.set('a\u200db\u202e', 'a\u200db\u202e')
  const [table, json] = [await site.cli('keys', 'texts'), await site.cli('keys', 'texts', '--json')]
  for (const text of texts) t.true(table.out.includes(text) && json.out.includes(text), text)
  t.notRegex(table.out + json.out, /a\u200d|\u202e/)
  t.is((await site.cli('get', 'texts', texts[0]!)).out, texts[0]!)
})

/** Its clear takes several seconds. */
async function largeCache(...names: string[]): Promise<Site<ReturnType<Cluster['map']>>> {
  const site = new Site(cluster => cluster.map('cache'))
  const [map] = await site.begin(['a'])
  for (let n = 0; n < 2_000; n++) map.set(`page ${n} ${'x'.repeat(3_000)}`, n)
  await site.begin(names)
  return site
}

const sizesOf = (site: Site<{ size: number }>, ...names: string[]): number[] => names.map(name => site.apps[name]!.size)
const isClearing = (site: Site<{ stored: Entries }>, name: string): boolean => site.apps[name]!.stored.table.isClearing

test('clear hides all keys at once on each member, client and newcomer, and later writes survive', async t => {
  const site = await largeCache('b', 'worker')
  const command = startCommand(site, 'clear', 'cache', '--yes')
  await site.runUntil(() => site.apps['a']!.size === 0, { within: 10_000 })
  await site.run(50)
  t.deepEqual(sizesOf(site, 'a', 'b', 'worker'), [0, 0, 0])
  const key = `page 1999 ${'x'.repeat(3_000)}`
  site.apps['b']!.set(key, 'new')
  await site.begin(['c'])
  t.deepEqual([isClearing(site, 'a'), site.apps['c']!.size], [true, 1])
  t.like(await ended(site, command), { code: 0, out: 'Deleted 2,000 keys of cache' })
  await site.run(15_000)
  for (const map of Object.values(site.apps)) t.deepEqual([...map], [[key, 'new']])
  t.false(site.apps['worker']!.stored.table.origins.hasWritten, 'only one member has sent removals')
})

test('another member finishes a clear whose member dies', async t => {
  const site = await largeCache('b', 'c')
  site.pause('c')
  await site.run(15_000)
  startCommand(site, 'clear', 'cache', '--yes')
  await site.runUntil(() => site.apps['b']!.size === 0, { within: 20_000 })
  site.crash('a')
  await site.runUntil(() => !isClearing(site, 'b'), { within: 20_000 })
  site.resume('c')
  await site.run(15_000)
  t.deepEqual(sizesOf(site, 'b', 'c'), [0, 0])
})

test('a member that gets the request to hide its keys after a stall keeps what was written since', async t => {
  const site = new Site(cluster => cluster.map('cache'))
  const [a, b] = await site.begin(['a', 'b'])
  site.pause('b')
  const to = [site.node('b').channel.local]
  a.set('new', 1)
  await site.run(10)
  const asked = AdminService.of(site.node('a')).ask('hideKeys', { kind: 'map', name: 'cache' }, to)
  await site.run(2_000)
  site.resume('b')
  await site.done(asked)
  await site.run(5_000)
  t.deepEqual([a.size, b.size], [1, 1])
})

test('a cleared count does not return with the next hit of a member that has missed the command', async t => {
  const site = new Site(cluster => cluster.counters('hits'))
  const [a, b] = await site.begin(['a', 'b'])
  for (let n = 0; n < 5_000; n++) b.add(`user ${n}`, 5, DAY)
  await site.run(500)
  a.stored.clear()
  b.add('user 4999', 1, DAY)
  await site.run(5_000)
  t.deepEqual([[...a.entries()], [...b.entries()]], [[], []])
})

for (const args of [[], ['--match', 'page*']]) {
  test(`clear ${args.join(' ')} shows its progress, and Ctrl-C says what continues`, async t => {
    const site = await largeCache('b')
    site.network.setQuality({ minDelayMs: 40, maxDelayMs: 40 })
    const shown: string[] = []
    const command = startCommandWith(
      { showProgress: text => shown.push(text) },
      site,
      'clear',
      'cache',
      '--yes',
      ...args,
    )
    await site.runUntil(() => shown.some(text => /^Deleted [\d,]+ keys \(\d\d? %\)$/.test(text)), { within: 20_000 })
    command.interrupt()
    t.like(await ended(site, command), { code: 130, out: '' })
    t.regex(command.err(), /^Interrupted, but a continues to delete the keys/)
    await site.run(20_000)
    t.deepEqual(sizesOf(site, 'a', 'b'), [0, 0])
  })
}

test('logout --all shows its progress, and Ctrl-C before it has begun changes nothing', async t => {
  const site = new Site(({ sessions }) => sessions)
  const [a] = await site.begin(['a', 'b'])
  for (let n = 0; n < 2_500; n++) a.create()
  const early = startCommand(site, 'logout', '--all', '--yes')
  await site.run(1_200)
  early.interrupt()
  t.like(await ended(site, early), { code: 130, err: 'Interrupted. Nothing was changed' })
  await site.run(3_000)
  t.is(a.size, 2_500)
  site.network.setQuality({ minDelayMs: 20, maxDelayMs: 20 })
  const shown: string[] = []
  await ended(site, startCommandWith({ showProgress: text => shown.push(text) }, site, 'logout', '--all', '--yes'))
  t.true(
    shown.some(text => /^Ended [12],\d00 sessions$/.test(text)),
    shown.join(),
  )
})

for (const request of ['readKey', 'deleteKeys'] as const) {
  const asked = { kind: 'map', name: 'prices', key: 'tea', keys: ['tea'] } as const

  test(`a member that is still copying a map refuses ${request}`, async t => {
    const site = new Site(cluster => cluster.name === 'b' && cluster.map('prices').set('tea', 3))
    await site.begin(['a', 'b'])
    const a = site.node('a')
    site.pause('b')
    a.map('prices')
    const [response] = await site.done(AdminService.of(a).ask(request, asked, [a.channel.local]))
    t.is(response?.answer, undefined)
    t.regex(JSON.stringify(response), /Its copy of prices is not up to date yet/)
  })

  test(`after a pause, a member catches up before it responds to ${request}`, async t => {
    const site = new Site(cluster => cluster.map('prices'))
    const [, prices] = await site.begin(['a', 'b'])
    const service = AdminService.of(site.node('a'))
    site.pause('a')
    await site.run(3_000)
    prices.set('tea', 3)
    site.partition(['a'], ['b'])
    site.resume('a')
    const responses = service.ask(request, asked, [site.node('a').channel.local])
    await site.run(500)
    site.heal()
    const [response] = await site.done(responses)
    t.like(response?.answer, request === 'readKey' ? { items: { length: 1 } } : { count: 1 })
  })
}
