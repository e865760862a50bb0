import { isDeepStrictEqual } from 'node:util'
import test from 'ava'
import fc from 'fast-check'
import { Packr } from 'msgpackr'
import { NOT_PLAIN, readPlain } from '../../../../lib/channel/wire/value-reader.js'

const options = { structuredClone: true, moreTypes: true, mapsAsObjects: false }
const pack = (value: unknown): Buffer => Buffer.from(new Packr(options).pack(value))
const runs = { numRuns: Number(process.env['FUZZ_RUNS'] ?? 500) }
const date = fc.date({ min: new Date(0), max: new Date(2 ** 44), noInvalidDate: true })
const values = fc.oneof(
  fc.anything({ withDate: true, withMap: true, stringUnit: 'binary', maxDepth: 2 }),
  fc.jsonValue(),
  date,
  fc.nat(),
)
const packed = fc
  .tuple(values, fc.nat(6))
  .map(([value, length]) => pack([Array.from({ length }, () => ({ value: structuredClone(value) }))]))

function agrees(bytes: Buffer): boolean {
  const value = readPlain(bytes)
  return value === NOT_PLAIN || isDeepStrictEqual(value, new Packr(options).unpack(bytes))
}

test('readPlain reads the usual contents of a session', t => {
  const cart = Array.from({ length: 4 }, (_, n) => ({ n: n ** 12, price: n / 3, isGift: n > 1, note: null }))
  const value = {
    cart,
    csv: `\ufeff${'ä'.repeat(40)}`,
    at: [new Date(1e12), new Date(1e12 + 1)],
    none: undefined,
    less: -1,
  }
  t.deepEqual(readPlain(pack(value)), value)
})

test('readPlain leaves shared objects, __proto__ and deep nesting to msgpackr', t => {
  const shared = {}
  for (const bytes of [
    pack([shared, shared]),
    pack(JSON.parse('{"__proto__":{}}')),
    Buffer.alloc(4_000, 0x91),
    Buffer.of(),
  ])
    t.is(readPlain(bytes), NOT_PLAIN)
})

test('readPlain returns what msgpackr does, even if bytes are changed or missing', t => {
  const property = fc.property(packed, fc.nat(), fc.nat(255), (bytes, place, byte) => {
    const at = place % bytes.length
    return [bytes, bytes.subarray(0, at), Buffer.from(bytes).fill(byte, at, at + 1)].every(agrees)
  })
  t.notThrows(() => fc.assert(property, runs))
})
