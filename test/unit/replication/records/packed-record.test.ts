import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import protobuf from 'protobufjs'
import { ProtocolError } from '../../../../lib/base/errors.js'
import type { AttributeState, RecordSnapshot } from '../../../../lib/replication/model/delta.js'
import { creationDot, keyText } from '../../../../lib/replication/model/record-key.js'
import { compareAccess, dotText, NEVER } from '../../../../lib/replication/model/stamp.js'
import { bucketOf } from '../../../../lib/replication/records/bucket-index.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'
import { ReplicaRecord } from '../../../../lib/replication/records/record.js'
import { LooseRecord } from '../../../../lib/replication/records/record-packer.js'
import { packedValue } from '../../../../lib/replication/records/record-reader.js'
import { equal } from '../../../helpers/equal.js'
import { packRecord } from '../../../helpers/pack-record.js'

const A = '00112233445566778899aabbccddeeff'
const B = 'ffeeddccbbaa99887766554433221100'

const id = fc.constantFrom(A, B, '0'.repeat(32), 'f'.repeat(32))
const seq = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
const time = { wallMs: fc.integer({ min: 1, max: 2 ** 48 - 1 }), counter: fc.nat(65_535) }
const stamp = fc.record({ ...time, origin: id, seq })
const value = fc.option(
  fc.uint8Array({ maxLength: 300 }).map(bytes => Buffer.from(bytes)),
  { nil: undefined },
)
const state = fc
  .tuple(stamp, value)
  .map(([at, bytes]): AttributeState => (bytes === undefined ? { stamp: at } : { stamp: at, value: bytes }))
const snapshot = fc.record({
  key: fc.tuple(id, seq).map(([origin, number]) => `${origin}#${number}`),
  attributes: fc.array(fc.tuple(fc.oneof(fc.string({ maxLength: 20 }), fc.constantFrom('a', 'b', 'ü')), state), {
    maxLength: 24,
  }),
  context: fc.array(fc.tuple(id, seq), { maxLength: 5 }),
  access: fc.record({ ...time, origin: id }),
  ageMs: fc.nat(100_000),
  limit: fc.oneof({ weight: 4, arbitrary: fc.constant(NEVER) }, fc.record({ ...time, origin: id })),
})

function recordOf(from: RecordSnapshot): ReplicaRecord {
  const record = new ReplicaRecord(from.key, bucketOf(from.key), 0)
  record.join(from, 0)
  return record
}

const EMPTY: RecordSnapshot = {
  key: `${A}#1`,
  attributes: [],
  context: [[A, 1]],
  access: { wallMs: 2, counter: 0, origin: A },
  ageMs: 0,
  limit: NEVER,
}

const { root } = protobuf.parse(readFileSync(path.resolve('lib/replication/messages/replication.proto'), 'utf8'))
const recordType = root.lookupType('tribeline.replication.Record')

/** The same record as protobufjs writes it by the description in `replication.proto`. */
function byProtobuf({ key, attributes, context, access, limit }: RecordSnapshot): Buffer {
  const writers = [...attributes.map(([, { stamp }]) => stamp.origin), ...context.map(([origin]) => origin)]
  const origins = [...new Set(writers)]
  const withBytes = <T extends { origin: string }>(named: T) => ({ ...named, origin: Buffer.from(named.origin, 'hex') })
  const fields = {
    key: withBytes(creationDot(key)),
    origins: origins.map(id => Buffer.from(id, 'hex')),
    attributes: attributes.map(([name, { stamp, value }]) => {
      return { name, ...stamp, origin: origins.indexOf(stamp.origin), ...(value && { value }) }
    }),
    context: context.map(([id, seq]) => ({ origin: origins.indexOf(id), seq })),
    access: withBytes(access),
    ...(limit !== NEVER && { limit: withBytes(limit) }),
  }
  return Buffer.from(recordType.encode(recordType.create(fields)).finish())
}

test('any record is packed as protobufjs would write it, and its summary is correct', async t => {
  await fc.assert(
    fc.property(snapshot, from => {
      const record = recordOf(from)
      const bytes = packRecord(record)
      // protobufjs leaves out an empty name, and the packer writes it.
      if (record.attributes.get('') === undefined) equal(t, bytes, byProtobuf(record.snapshot(0)))
      const packed = new PackedRecord(bytes, 7)
      equal(t, packRecord(recordOf(packed.snapshot())), bytes)
      t.is(packed.snapshot().ageMs, 7)
      t.is(packed.key, from.key)
      for (const { name } of record.attributes.cells)
        equal(t, packedValue(bytes, 0, bytes.length, name), plain(record.value(name)))
      t.is(packedValue(bytes, 0, bytes.length, 'nothing of that name'), undefined)
      const { summary } = packed
      t.is(summary === undefined, record.limit !== NEVER)
      if (summary === undefined) return
      equal(t, summary.hash, record.hash)
      const among = Buffer.concat([Buffer.from('before'), bytes, Buffer.from('after')])
      const same = new PackedRecord(among, 7, record.hash, 6, 6 + bytes.length)
      equal(t, same.snapshot(), packed.snapshot())
      const moved = (at: number): number => (at <= 0 ? at : at + 6)
      equal(t, same.summary, { ...summary, places: summary.places.map(moved) })
      t.is(`${summary.origin}#${summary.seq}`, from.key)
      equal(t, summary.context, record.context)
      equal(t, summary.names, [...record.live().keys()])
      for (const [name, bytes] of record.live()) equal(t, plain(packed.value(name)), plain(bytes))
      t.is(packed.value('nothing of that name'), undefined)
      const stamps = [record.access, ...record.attributes.cells.map(it => it.stamp)]
      const latest = stamps.reduce((a, b) => (compareAccess(a, b) < 0 ? b : a))
      equal(t, [summary.wallMs, summary.counter], [latest.wallMs, latest.counter])
    }),
  )
})

test('a record in an unusual form has no summary and is merged by its attributes, or is refused', t => {
  const at = (wallMs: number): AttributeState => ({
    stamp: { wallMs, counter: 0, origin: A, seq: wallMs },
    value: Buffer.from([wallMs]),
  })
  const from: RecordSnapshot = {
    key: `${A}#1`,
    attributes: [
      ['twice', at(1)],
      ['twice', at(2)],
    ],
    context: [[A, 2]],
    access: { wallMs: 2, counter: 0, origin: A },
    ageMs: 0,
    limit: NEVER,
  }
  const twice = new PackedRecord(byProtobuf(from), 0)
  t.is(twice.summary, undefined)
  t.is(recordOf(twice.snapshot()).value('twice')?.[0], 2)
  const many = Array.from({ length: 40 }, (_, index): [string, AttributeState] => [`name${index}`, at(1)])
  t.not(new PackedRecord(byProtobuf({ ...from, attributes: many }), 0).summary, undefined)
  t.is(new PackedRecord(byProtobuf({ ...from, attributes: [...many, ['name3', at(2)]] }), 0).summary, undefined)
  for (const bytes of ['', '0a00', '0a021001', 'ff', '12100000']) {
    const broken = new PackedRecord(Buffer.from(bytes, 'hex'), 0)
    t.throws(() => broken.summary, { instanceOf: ProtocolError })
  }
})

test('a name is not confused with a name of the previous record whose characters equal its bytes', t => {
  const names = ['\u00c3\u00bc', '\u00fc', '\u00fc', 'a', '']
  const stamp = { wallMs: 1, counter: 0, origin: A, seq: 1 }
  for (const name of names) {
    const bytes = packRecord(recordOf({ ...EMPTY, attributes: [[name, { stamp, value: Buffer.from('value') }]] }))
    equal(t, new PackedRecord(bytes, 0).summary?.all, [name])
  }
})

test('if a packed record is cut off or changed and still has a summary, it can be unpacked', t => {
  const attributes = ['a', 'b'].map((name, index): [string, AttributeState] => [
    name,
    { stamp: { wallMs: 300, counter: 1, origin: index === 0 ? A : B, seq: 9 }, value: Buffer.from('value') },
  ])
  const access = { wallMs: 500, counter: 2, origin: B }
  const whole = byProtobuf({ key: `${A}#1`, attributes, context: [[B, 9]], access, ageMs: 0, limit: NEVER })
  for (let i = 0; i < whole.length; i++) {
    tryOut(whole.subarray(0, i))
    for (let bits = 1; bits < 256; bits++) {
      const changed = Buffer.from(whole)
      changed[i]! ^= bits
      tryOut(changed)
    }
  }
  t.pass()

  function tryOut(bytes: Buffer): void {
    const packed = new PackedRecord(bytes, 0)
    try {
      if (packed.summary === undefined) return
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      return
    }
    const record = recordOf(packed.snapshot())
    equal(t, packed.summary.hash, record.hash)
    t.is(packed.summary.key, record.key)
  }
})

function plain(bytes: Uint8Array | undefined): Uint8Array | undefined {
  return bytes === undefined ? undefined : new Uint8Array(bytes)
}

test('a record that is packed while it is sent has the same bytes, and its large values are not copied', async t => {
  await fc.assert(
    fc.property(snapshot, fc.array(fc.integer({ min: 8_000, max: 9_000 }), { maxLength: 3 }), (from, sizes) => {
      const large = sizes.map((size, index): RecordSnapshot['attributes'][number] => [
        `large${index}`,
        { stamp: { wallMs: 1, counter: 0, origin: 'a'.repeat(32), seq: 1 }, value: new Uint8Array(size).fill(index) },
      ])
      const record = recordOf({ ...from, attributes: [...from.attributes, ...large] })
      const bytes = packRecord(record)
      const loose = new LooseRecord(record, 7, record.hash)
      const room = Buffer.alloc(loose.length - loose.apartBytes)
      const pieces: Uint8Array[] = []
      let written = 0
      const end = loose.write(room, 0, (piece, at) => {
        pieces.push(room.subarray(written, at), piece)
        written = at
      })
      t.is(end, room.length)
      t.is(loose.length, bytes.length)
      equal(t, Buffer.concat([...pieces, room.subarray(written)]), bytes)
      const apart = [...record.attributes].map(([, { value }]) => value).filter(value => value && value.length >= 8_192)
      equal(
        t,
        pieces.filter((_, index) => index % 2 === 1),
        apart,
      )
    }),
  )
})

test('both ways to make a key give the same text', async t => {
  const origin = fc.uint8Array({ minLength: 16, maxLength: 16 }).map(bytes => Buffer.from(bytes).toString('hex'))
  await fc.assert(
    fc.property(fc.array(fc.tuple(origin, fc.oneof(fc.nat(99), fc.maxSafeNat())), { maxLength: 9 }), dots => {
      for (const [origin, seq] of dots) t.is(keyText(origin, seq), dotText({ origin, seq }))
    }),
  )
  t.is(keyText('a', 10), 'a#10')
})
