import test from 'ava'
import * as fc from 'fast-check'
import { globOf } from '../../../../lib/base/glob.js'
import { KeyNames } from '../../../../lib/state/entries/key-names.js'

function namesWith(isKeyv: boolean, prefixes: readonly string[]): KeyNames {
  const names = Object.assign(new KeyNames(), { isKeyv })
  for (const prefix of prefixes) names.countPrefix(prefix, 1)
  return names
}

const CASES: readonly (readonly [isKeyv: boolean, prefixes: string[], stored: string, name: string])[] = [
  [false, [], '"a"a:b', '"a"a:b'],
  [false, ['rlflx'], 'rlflx:ann', 'ann'],
  [false, ['rlflx'], 'old:ann', 'old:ann'],
  [false, ['ip', 'user'], 'user:ann', 'user:ann'],
  [false, ['', 'user'], 'user:ann', 'user:ann'],
  [true, ['keyv'], '"keyv"keyv:user:7', 'user:7'],
  [true, ['keyv'], '"keyv"user:7', 'user:7'],
  [true, [''], '""user:7', 'user:7'],
  [true, ['keyv'], '"old"old:7', 'old:7'],
  [true, ['keyv'], 'set by the application', 'set by the application'],
  [true, ['app:users', 'orders'], '"app:users"app:users:7', 'app:users:7'],
]

test('a name omits the prefix if all stores have the same', t => {
  for (const [isKeyv, prefixes, stored, name] of CASES) t.is(namesWith(isKeyv, prefixes).nameOf(stored), name)
})

test('each name of a stored key leads back to it, and its exact name to no other key', async t => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', ':', '"', '\\', 'stored='), maxLength: 5 })
  const escaped = (namespace: string): string => JSON.stringify(namespace).slice(1, -1)
  const storedKey = fc.tuple(text, text, fc.nat(2))
  await fc.assert(
    fc.property(fc.boolean(), fc.array(text, { maxLength: 2 }), storedKey, (isKeyv, others, [prefix, key, form]) => {
      const head = isKeyv && form > 0 ? JSON.stringify(prefix) : ''
      const stored = head + (form === 2 ? `${prefix}:` : '') + key
      const [running, stopped] = [[prefix, ...others], others].map(all => namesWith(isKeyv, all.map(escaped)))
      const onlyThis = (one: string): string[] => (one === stored ? [one] : [])
      t.deepEqual(running!.keysOf(running!.nameOf(stored), onlyThis), [stored])
      for (const names of [running!, stopped!]) {
        t.deepEqual(names.keysOf(namesWith(isKeyv, []).nameOf(stored), onlyThis), [stored], 'the full name')
        t.deepEqual(new Set(names.keysOf(names.exactNameOf(stored), one => [one])), new Set([stored]))
      }
    }),
    { numRuns: 1_000 },
  )
})

const MATCHES: readonly (readonly [
  isKeyv: boolean,
  prefixes: string[],
  stored: string,
  yes: string[],
  no: string[],
])[] = [
  [
    true,
    ['keyv'],
    '"keyv"keyv:ann',
    ['*', 'a*', '*nn', 'keyv:*', 'keyv:a?n', 'k\\eyv:*'],
    ['k*', 'keyv*', '*:ann', '?eyv:*'],
  ],
  [true, ['keyv', 'users'], '"keyv"keyv:ann', ['a*', 'keyv:*'], ['k*', '*v:ann', 'users:*']],
  [true, ['keyv', 'users'], '"keyv"keyv:users:7', ['u*', 'keyv:users:*'], ['users:*']],
  [true, ['keyv'], '"users"users:ann', ['a*', 'users:*'], ['u*', 'keyv:*']],
  [true, ['app:users'], '"app:users"app:users:7', ['7', 'app:users:*'], ['app:*']],
  [true, [''], '""users::ann', ['a*', 'users:*', 'users::*'], ['u*', 'orders::*']],
  [true, [''], '""users:::1', ['users:*'], ['u*']],
  [true, [''], '""users=2024:11::42', ['4*'], ['u*']],
  [true, [''], '""app:feed::42', ['4*', 'app:feed::*'], ['a*']],
  [true, [''], '""@shop/db::1', ['1', '@shop/db::*'], ['@*']],
  [true, [''], '""geo::2001:db8::7', ['2001:db8::*', '*db8::7*', 'geo::*'], ['g*']],
  [true, ['keyv'], '"keyv"keyv:2001:db8::1', ['2001*', '2001:db8::*'], ['1']],
  [false, ['rlflx'], 'rlflx:ann', ['a*', 'rlflx:*'], ['r*']],
  [false, ['rlflx'], 'stopped:ann', ['a*', 'stopped:*'], ['s*']],
  [false, ['', 'rlflx'], 'ann:default', ['a*'], ['d*']],
  [false, [], 'user:7', ['u*', '*:7'], ['7']],
]

test('a pattern matches a full name only if it begins with the prefix and its colon', t => {
  for (const [isKeyv, prefixes, stored, yes, no] of MATCHES) {
    const names = namesWith(isKeyv, prefixes)
    t.deepEqual(
      [...yes, ...no].filter(pattern => names.matcherOf(pattern)(stored)),
      yes,
      stored,
    )
  }
})

test('the known prefixes are bounded, and the keys of the others are still found', t => {
  const names = namesWith(false, ['x'.repeat(100_000)].concat(Array.from({ length: 5_000 }, (_, at) => `visitor${at}`)))
  t.true(names.prefixes.join().length < 20_000)
  t.true(names.matcherOf('visitor4999:*')('visitor4999:search'))
  t.deepEqual(
    names.keysOf('visitor4999:search', key => [key]),
    ['visitor4999:search'],
  )
})

const text = fc.string({ unit: fc.constantFrom(...'ab1:/'), maxLength: 8 })
const address = fc.constantFrom('2001:db8::7', '2a02:810d:1::/56', 'fe80::1c2', 'fd00::2', '::ffff:192.0.2.7')
const joined = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map(all => all.join(''))
const plainKey = fc.oneof(
  text.filter(key => !key.includes('::')),
  joined(fc.constantFrom('/', '/404', 'https://', 'search?q='), text),
  joined(fc.constantFrom('', 'ip:', 'login_', 'GET /geo/'), address, fc.constantFrom('', ':ann')),
)
/** Functions that turn a key into a pattern, which may or may not match it. */
const edits = fc
  .array(fc.tuple(fc.nat(20), fc.nat(9), fc.constantFrom('*', '?', '')), { maxLength: 3 })
  .map(
    changes => (key: string) =>
      changes.reduce((all, [at, length, by]) => all.slice(0, at) + by + all.slice(at + length), key),
  )

function outcomeOf(pattern: string, key: string): 'matched' | 'skipped' | 'ignored' {
  const names = namesWith(true, [''])
  if (names.matcherOf(pattern)(`""${key}`)) return 'matched'
  return names.ambiguityOf(pattern)(`""${key}`) ? 'skipped' : 'ignored'
}

test('Keyv 6: keys without a namespace match like plain text', async t => {
  const cases = fc.tuple(plainKey, edits).map(([key, edit]) => ({ key, pattern: edit(key) }))
  const property = fc.property(
    cases,
    ({ key, pattern }) => (outcomeOf(pattern, key) === 'matched') === globOf(pattern)(key),
  )
  await t.notThrowsAsync(fc.assert(property, { numRuns: 2_000 }))
})

test('Keyv 6: in a namespace, a pattern matches the key as the application knows it', async t => {
  const cases = fc.tuple(plainKey, edits).map(([key, edit]) => ({ key, pattern: edit(key) }))
  const property = fc.property(cases, ({ key, pattern }) => {
    const [full, expected] = [`users::${key}`, globOf(pattern)(key)]
    const matches = (head: string): boolean => outcomeOf(head + pattern, full) === 'matched'
    // A pattern with `::` may name a namespace itself.
    return (
      matches('users::') === expected && !matches('orders::') && (pattern.includes('::') || matches('') === expected)
    )
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 2_000 }))
})

test('Keyv 6: a key is matched or reported if the pattern fits it with or without a namespace, and else ignored', async t => {
  const namespace = fc.constantFrom('users', 'users:', 'app::users', '/api', 'https://shop', 'fe80', 'my cache ')
  const cases = fc
    .tuple(namespace, fc.oneof(plainKey, text, fc.constant('ffff:1')), fc.boolean(), edits)
    .map(([name, key, omits, edit]) => ({ full: `${name}::${key}`, pattern: edit(omits ? key : `${name}::${key}`) }))
  const property = fc.property(cases, ({ full, pattern }) => {
    const readings = [full, ...[...full.matchAll(/(?<=::)/g)].map(({ index }) => full.slice(index))]
    return (outcomeOf(pattern, full) !== 'ignored') === readings.some(globOf(pattern))
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 2_000 }))
})
