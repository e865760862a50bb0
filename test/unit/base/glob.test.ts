import test from 'ava'
import * as fc from 'fast-check'
import { globOf } from '../../../lib/base/glob.js'

const CASES: readonly (readonly [pattern: string, text: string, matches: boolean])[] = [
  ['ann*', 'ann_192.0.2.7', true],
  ['ann*', 'joanna', false],
  ['*ann*', 'joanna', true],
  ['ann', 'anna', false],
  ['a?n', 'ann', true],
  ['a?n', 'an', false],
  ['?', '😀', true],
  ['*', 'two\nlines', true],
  ['', '', true],
  ['', 'a', false],
  ['a\\*', 'a*', true],
  ['a\\*', 'ab', false],
  ['a\\', 'a\\', true],
  ['[::1].', '[::1].', true],
  ['[ab]', 'a', false],
]

test('a glob matches the whole text', t => {
  for (const [pattern, text, matches] of CASES) t.is(globOf(pattern)(text), matches, `${pattern} ${text}`)
})

test('a glob agrees with a regular expression, also if it is longer than a word of bits', async t => {
  const of = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 8 })
  await fc.assert(
    fc.property(of('a', 'b', '*', '?'), fc.array(of('a', 'b')), fc.nat(70), (end, texts, length) => {
      const pattern = 'a'.repeat(length) + end
      const expression = new RegExp(`^${pattern.replaceAll('?', '.').replaceAll('*', '.*')}$`)
      const matches = globOf(pattern)
      for (const text of texts.map(one => 'a'.repeat(length) + one)) t.is(matches(text), expression.test(text))
    }),
  )
})

test('a glob that would make a regular expression backtrack for years ends', t => {
  t.false(globOf(`${'*a'.repeat(127)}b`)('a'.repeat(100_000)))
})
