import { deepStrictEqual } from 'node:assert'
import test from 'ava'
import * as fc from 'fast-check'
import { Unpackr } from 'msgpackr'
import { NOT_PLAIN, PlainReader } from '../../../../lib/channel/wire/plain-reader.js'
import { encodeValue } from '../../../../lib/channel/wire/value-codec.js'

const unpackr = new Unpackr({ structuredClone: true, moreTypes: true, mapsAsObjects: false })
const read = (bytes: Uint8Array): unknown => new PlainReader(bytes).read()

test('the reader gives what msgpackr gives, or gives up', t => {
  const key = fc.oneof(fc.constantFrom('a', 'b', '0', '__proto__', 'toString', 'ü'), fc.string({ maxLength: 40 }))
  const options = { key, withDate: true, withMap: true, withBigInt: true, stringUnit: 'binary', maxKeys: 20 } as const
  const check = fc.property(fc.anything(options), value => {
    const bytes = Buffer.from(encodeValue(value))
    const plain = read(bytes)
    if (plain !== NOT_PLAIN) deepStrictEqual(plain, unpackr.unpack(bytes))
  })
  t.notThrows(() => fc.assert(check, { numRuns: 1_000 }))
})

const SHAPES = Array.from({ length: 70 }, (_, n) => ({ [`k${n}`]: n }))

for (const [title, value] of Object.entries({
  numbers: [0, 63, 64, 255, 256, 65_536, 2 ** 32 - 1, -1, -32, 4.2, 2 ** 53 - 1, Number.NaN, true, false, null],
  texts: ['', '\ufeffa', 'ü'.repeat(16), 'x'.repeat(256)],
  'a cart': Array.from({ length: 20 }, (_, sku) => ({ sku, options: { sizes: [] }, more: {} })),
  'many names': Object.assign({}, ...SHAPES),
})) {
  test(`the reader reads ${title}, and gives up on each part of them`, t => {
    const bytes = encodeValue(value)
    t.deepEqual(read(bytes), value)
    for (let length = 0; length < bytes.length; length++) t.is(read(bytes.subarray(0, length)), NOT_PLAIN)
  })
}

test('the reader is right about more shapes than have a number of one byte', t => {
  const value = { first: SHAPES, again: SHAPES.map(shape => ({ ...shape })), last: 1 }
  const plain = read(encodeValue(value))
  t.deepEqual(plain === NOT_PLAIN ? value : plain, value)
})

test('the reader never throws', t => {
  const byte = fc.oneof(fc.nat(255), fc.constantFrom(0xd4, 0x72, 0x40, 0x91, 0xa1, 0xdc))
  const check = fc.property(fc.array(byte, { maxLength: 40 }), bytes => void read(Uint8Array.from(bytes)))
  t.notThrows(() => fc.assert(check, { numRuns: 2_000 }))
})
