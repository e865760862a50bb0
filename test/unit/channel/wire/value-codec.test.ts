import { inspect } from 'node:util'
import test from 'ava'
import * as fc from 'fast-check'
import { Packr, Unpackr } from 'msgpackr'
import { decodeValue, encodeValue } from '../../../../lib/channel/wire/value-codec.js'
import { anyText } from '../../../helpers/any-text.js'
import { equal } from '../../../helpers/equal.js'

const options = { structuredClone: true, moreTypes: true, mapsAsObjects: false }
const unpackr = new Unpackr(options)
const packr = new Packr(options)

test('texts and bytes are encoded as msgpackr does it', t => {
  for (const length of [0, 1, 15, 16, 31, 32, 127, 128, 255, 256, 2_045, 2_048, 32_768, 65_535, 65_536]) {
    for (const value of ['a'.repeat(length), 'é'.repeat(length), '😀'.repeat(length), Buffer.alloc(length, 7)]) {
      const bytes = encodeValue(value)
      t.is(Buffer.compare(bytes, packr.pack(value)), 0, `${typeof value} of ${length}`)
      equal(t, decodeValue(bytes), value)
    }
  }
  t.true(decodeValue(encodeValue(Uint8Array.of(1, 2))) instanceof Uint8Array)
})

test('decoded bytes have their type and their own memory', t => {
  for (const value of [Buffer.of(1, 2, 3), Uint8Array.of(1, 2, 3), { nested: Buffer.of(1, 2, 3) }]) {
    const bytes = encodeValue(value)
    // A plain Uint8Array, as another member has it.
    for (const held of [bytes, new Uint8Array(bytes)]) {
      const before = Buffer.from(held)
      const decoded = decodeValue(held)
      equal(t, decoded, value)
      const own = (decoded as { nested?: Uint8Array }).nested ?? (decoded as Uint8Array)
      own.fill(9)
      t.deepEqual(Buffer.from(held), before, 'changing the value changed what is kept')
    }
  }
})

test('a text of any length and alphabet is decoded as msgpackr does it', async t => {
  const text = fc.oneof(anyText({ maxLength: 400 }), fc.string({ unit: 'grapheme', maxLength: 300 }))
  await fc.assert(
    fc.property(text, value => {
      const bytes = encodeValue(value)
      t.is(decodeValue(bytes), unpackr.unpack(bytes))
    }),
  )
  for (const length of [0, 1, 31, 32, 255, 256, 65_536])
    t.is(decodeValue(encodeValue('a'.repeat(length))), 'a'.repeat(length))
})

test('numbers are encoded as msgpackr does it', async t => {
  const edges = [0, -0, 1, 31, 32, 63, 64, 127, 128, 255, 256, 65_535, 65_536, 2 ** 31, 2 ** 32, -1, 0.5, Number.NaN]
  for (const value of edges) {
    const bytes = encodeValue(value)
    t.is(Buffer.compare(bytes, packr.pack(value)), 0, String(value))
    t.is(decodeValue(bytes), unpackr.unpack(bytes), String(value))
  }
  await fc.assert(
    fc.property(fc.oneof(fc.nat(70_000), fc.integer(), fc.double()), value => {
      const bytes = encodeValue(value)
      t.is(Buffer.compare(bytes, packr.pack(value)), 0)
      t.is(decodeValue(bytes), unpackr.unpack(bytes))
    }),
  )
})

test('a text or a number with missing or additional bytes is refused', t => {
  for (const bytes of [
    [],
    [0xa2, 0x61],
    [0xa1, 0x61, 0x61],
    [0xd9],
    [0xd9, 2, 0x61],
    [0xd9, 1, 0x61, 0x61],
    [1, 1],
    [0xcc],
    [0xcd, 1],
  ]) {
    t.throws(() => decodeValue(Uint8Array.from(bytes)), undefined, String(bytes))
  }
})

test('a property __proto__ keeps its name and place in any object', t => {
  const make = (): unknown => JSON.parse('{"a":1,"__proto__":{"isAdmin":true,"__proto__":5},"b":["__proto__",null]}')
  const loop = make() as Record<string, unknown>
  loop.self = loop
  for (const value of [make(), [make(), make()], new Map([['one', make()]]), new Set([make()]), loop]) {
    const decoded = decodeValue(encodeValue(value))
    equal(t, decoded, value)
    t.is(inspect(decoded, { depth: 9 }), inspect(value, { depth: 9 }))
    t.false('isAdmin' in (decoded as object))
  }
  t.deepEqual(decodeValue(encodeValue({ __proto_: 1 })), { __proto_: 1 })
})
