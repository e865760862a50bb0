import test from 'ava'
import fc from 'fast-check'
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

test('the name of each stored key leads back to it, and to no key with another name', t => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', ':', '"', '\\'), maxLength: 5 })
  const escaped = (namespace: string): string => JSON.stringify(namespace).slice(1, -1)
  fc.assert(
    fc.property(
      fc.boolean(),
      fc.array(text, { minLength: 1, maxLength: 2 }),
      text,
      fc.nat(2),
      (isKeyv, prefixes, key, form) => {
        const names = namesWith(isKeyv, prefixes.map(escaped))
        const [prefix = ''] = prefixes
        const head = isKeyv && form > 0 ? JSON.stringify(prefix) : ''
        const stored = head + (form === 2 ? `${prefix}:` : '') + key
        const found = names.keysOf(names.nameOf(stored))
        t.true(found.includes(stored), stored)
        t.deepEqual([...new Set(found.map(one => names.nameOf(one)))], [names.nameOf(stored)])
      },
    ),
    { numRuns: 1_000 },
  )
})
