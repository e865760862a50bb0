import test from 'ava'
import fc from 'fast-check'
import { addExtension, Packr } from 'msgpackr'
import { unpackerOf } from '../../../../lib/channel/wire/value-unpacker.js'

const options = { structuredClone: true, moreTypes: true, mapsAsObjects: false, copyBuffers: true }
const packr = new Packr(options)

test('small values are unpacked as by the usual build of msgpackr', t => {
  const unpack = unpackerOf(options)
  const kinds = { withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true }
  const values = fc.anything({ ...kinds, stringUnit: 'binary', maxDepth: 2 })
  const property = fc.property(values, fc.nat(6), (value, copies) => {
    const bytes = Buffer.from(
      new Packr({ ...options, useBigIntExtension: true }).pack(Array.from({ length: copies }, () => ({ value }))),
    )
    t.deepEqual(unpack(bytes), packr.unpack(bytes))
  })
  fc.assert(property, { numRuns: 500, examples: [[`\ufeff${'a'.repeat(99)}`, 1]] })
})

test("an application's extension of msgpackr still applies", t => {
  class Money {
    cents = 7
  }
  addExtension({ Class: Money, type: 57, write: ({ cents }) => cents, read: () => new Money() })
  t.deepEqual(unpackerOf(options)(packr.pack([new Money()])), [new Money()])
})
