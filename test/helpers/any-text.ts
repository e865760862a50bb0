import * as fc from 'fast-check'

const SURROGATES = { first: 0xd800, count: 0x800 }

const character = fc.integer({ min: 0, max: 0x10ffff - SURROGATES.count }).map(
  n => String.fromCodePoint(n < SURROGATES.first ? n : n + SURROGATES.count),
  text => {
    const [one, more] = String(text)
    const point = one?.codePointAt(0)
    if (point === undefined || more !== undefined) throw new Error('Not one character')
    return point < SURROGATES.first ? point : point - SURROGATES.count
  },
)

/** Strings of any code points, as with fast-check's `unit: 'binary'`. That one first builds a table of them all, for seconds. */
export function anyText(limits: { readonly maxLength?: number } = {}): fc.Arbitrary<string> {
  return fc.string({ unit: character, ...limits })
}
