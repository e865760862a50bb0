import { deepStrictEqual } from 'node:assert'
import test from 'ava'
import * as fc from 'fast-check'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { FieldReader } from '../../../../lib/channel/wire/protobuf-reader.js'
import { AttributeReader } from '../../../../lib/replication/records/attribute-reader.js'

const ORIGINS = ['0a'.repeat(16), 'f1'.repeat(16)]
/** A name, a time, a number and a value. */
const USUAL = [
  [0x0a, 1, 97],
  [0x18, 0x81, 1],
  [0x28, 1],
  [0x32, 1, 7],
]
const OTHERS = [
  [0x0a, 1, 98],
  [0x10, 1],
  [0x18, 2],
  [0x20, 3],
  [0x28, 0x81, 1],
  [0x32, 0],
  [0x38, 1],
]

/** The usual fields, of which one may be missing, or have another one before it or in its place. */
const attribute = fc
  .tuple(fc.nat(4), fc.nat(1), fc.subarray(OTHERS, { maxLength: 1 }))
  .map(([at, removed, added]) => USUAL.toSpliced(at, removed, ...added).flat())

function readAll(bytes: Uint8Array, remembers: boolean): unknown[] {
  const reader = new FieldReader(bytes)
  const shared = new AttributeReader(reader, ORIGINS)
  const all: unknown[] = []
  try {
    while (reader.next(bytes.length) !== 0) {
      const { name, stamp, valueAt, valueEnd } = (remembers ? shared : new AttributeReader(reader, ORIGINS)).read()
      all.push([name, stamp, valueAt, valueAt !== -1 && valueEnd])
    }
  } catch (error) {
    all.push(error instanceof ProtocolError)
  }
  return all
}

test('an attribute is read the same way whichever came before it', async t => {
  const property = fc.property(fc.array(attribute, { minLength: 4 }), attributes => {
    const bytes = Uint8Array.from(attributes.flatMap(fields => [0x1a, fields.length, ...fields]))
    deepStrictEqual(readAll(bytes, true), readAll(bytes, false))
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})
