import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import * as fc from 'fast-check'
import protobuf from 'protobufjs'
import { SmallMap } from '../../../../lib/base/collections/small-map.js'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { encodeDelta } from '../../../../lib/replication/messages/delta-codec.js'
import { decodeMessage, encodeMessage } from '../../../../lib/replication/messages/message-codec.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import type { Delta, DeltaKind, RecordSnapshot } from '../../../../lib/replication/model/delta.js'
import { BUCKETS } from '../../../../lib/replication/records/bucket-index.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'
import { sameBytes } from '../../../../lib/sessions/session/session-delta.js'
import { packRecord } from '../../../helpers/pack-record.js'

const A = '00112233445566778899aabbccddeeff'
const B = 'ffeeddccbbaa99887766554433221100'
const stamp = { wallMs: 1_800_000_000_000, counter: 7, origin: A, seq: 5 }
const access = { wallMs: 1_800_000_000_001, counter: 0, origin: B }
const record = {
  key: `${A}#3`,
  attributes: [
    ['x', { stamp, value: Uint8Array.of(1, 2) }],
    ['gone', { stamp: { ...stamp, origin: B } }],
  ] as [string, { stamp: typeof stamp; value?: Uint8Array }][],
  context: [
    [A, 5],
    [B, 5],
  ] as [string, number][],
  access,
  ageMs: 1_234,
  limit: { wallMs: 1_700_000_000_001, counter: 2, origin: A },
}
const writes = new SmallMap([
  ['x', Uint8Array.of(9)],
  ['y', undefined],
  ['empty', new Uint8Array()],
])
const dot = { origin: B, seq: 9 }
const digest = [
  { origin: A, base: 4, ranges: [[6, 8]] as [number, number][] },
  { origin: B, base: 1, ranges: [] },
]
const members = [
  { id: B, name: 'node2', awayMs: 0, gone: false },
  { id: A, name: 'node3', awayMs: 1_500, gone: true },
]

const SAMPLES: readonly ReplicationMessage[] = [
  { kind: 'delta', delta: { kind: 'write', key: `${B}#3`, stamp, deps: [[B, 3]], writes } },
  { kind: 'fetch', key: `${A}#3` },
  { kind: 'record', record },
  { kind: 'tombstone', key: `${A}#3`, dot },
  { kind: 'touches', entries: [{ key: `${A}#3`, access, ageMs: 12 }] },
  { kind: 'check', round: 3, entries: [{ key: `${A}#3`, access }] },
  { kind: 'checked', round: 3, later: [{ key: `${A}#3`, access, ageMs: 12 }] },
  { kind: 'askDigest' },
  { kind: 'digest', digest, members, ready: true },
  {
    kind: 'pull',
    missing: [
      {
        origin: A,
        ranges: [
          [5, 5],
          [9, 12],
        ],
      },
    ],
  },
  { kind: 'notKept' },
  { kind: 'reconcileStart', id: 1 },
  { kind: 'imagePiece', id: 1, number: 2, offset: 2 ** 33, bytes: Buffer.from('piece') },
  { kind: 'reconcileBusy', id: 1 },
  {
    kind: 'reconcileHeader',
    id: 1,
    digest,
    members,
    buried: [0, 9, 1023],
    hashes: Array.from({ length: BUCKETS }, (_, i) => ({ high: i * 4_000_000, low: i })),
  },
  {
    kind: 'reconcileRequest',
    id: 1,
    buckets: [1, 1023],
    after: `${A}#3`,
    have: [{ key: `${B}#1`, hash: { high: 4_294_967_295, low: 1 } }],
    number: 3,
  },
  {
    kind: 'reconcileChunk',
    id: 1,
    last: true,
    number: 3,
    parts: [
      {
        bucket: 5,
        after: `${A}#1`,
        upTo: undefined,
        keys: [`${B}#7`],
        tombstones: [[`${A}#4`, dot]],
        records: [new PackedRecord(packRecord(packable(record)), record.ageMs)],
      },
    ],
  },
]

/** The message in a form that can be compared: with unpacked records. */
function plain(message: ReplicationMessage): unknown {
  if (message.kind !== 'reconcileChunk') return message
  const records = message.parts.map(part => part.records.map(record => [record.snapshot(), record.hash]))
  return { ...message, parts: message.parts.map(part => ({ ...part, records: undefined })), records }
}

for (const message of SAMPLES) {
  test(`${message.kind}: is equal after encoding and decoding, and has the golden bytes`, t => {
    const bytes = encodeMessage(message)
    t.deepEqual(plain(decodeMessage(bytes)), plain(message))
    const file = path.resolve('test/golden', `replication-${message.kind}.hex`)
    const hex = Buffer.from(bytes).toString('hex')
    if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(file, `${hex}\n`)
    t.is(hex, readFileSync(file, 'utf8').trim())
  })

  test(`${message.kind}: only ProtocolError is thrown if the bytes are cut off or changed`, t => {
    const bytes = encodeMessage(message)
    const step = Math.max(1, Math.floor(bytes.length / 200))
    for (let i = 0; i < bytes.length; i += step) {
      onlyProtocolError(bytes.subarray(0, i))
      for (const bit of [0x01, 0x08, 0x80, 0xff]) {
        const changed = Uint8Array.from(bytes)
        changed[i]! ^= bit
        onlyProtocolError(changed)
      }
    }
    t.pass()
  })
}

function onlyProtocolError(bytes: Uint8Array): void {
  try {
    decodeMessage(bytes)
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error
  }
}

function packable({ attributes, ...record }: RecordSnapshot): Parameters<typeof packRecord>[0] {
  return { ...record, attributes: { cells: attributes.map(([name, state]) => ({ name, ...state })) } }
}

test('fields of a later version are skipped', t => {
  const later = [
    [...varint((28 << 3) | 2), 2, 1, 2],
    [...varint(2_000 << 3), 5],
  ]
  for (const message of SAMPLES) {
    for (const field of later) {
      t.deepEqual(plain(decodeMessage(Buffer.concat([encodeMessage(message), Buffer.from(field)]))), plain(message))
    }
  }
})

function varint(number: number): number[] {
  return number < 128 ? [number] : [(number & 127) | 128, ...varint(number >>> 7)]
}

test('any bytes give a message or ProtocolError', async t => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), bytes => onlyProtocolError(bytes)),
    { numRuns: 2_000 },
  )
  t.pass()
})

test('a large value at the end of a delta is not copied, and the message is the same', t => {
  const origin = 'ab'.repeat(16)
  const stamp = { wallMs: 1_800_000_000_000, counter: 1, origin, seq: 7 }
  const small = Buffer.alloc(100, 1)
  for (const length of [8_191, 8_192, 20_000, 300_000]) {
    const large = Buffer.alloc(length, 2)
    const isApart = length >= 8_192
    for (const [writes, pieces] of [
      [new SmallMap([['x', large]]), isApart ? 2 : 1],
      [
        new SmallMap([
          ['x', small],
          ['y', large],
        ]),
        isApart ? 2 : 1,
      ],
      [
        new SmallMap([
          ['x', large],
          ['y', large],
        ]),
        isApart ? 2 : 1,
      ],
      [
        new SmallMap([
          ['x', large],
          ['y', small],
        ]),
        1,
      ],
      [
        new SmallMap<Uint8Array | undefined>([
          ['x', large],
          ['y', undefined],
        ]),
        1,
      ],
    ] as const) {
      const delta: Delta = { kind: 'write', key: `${origin}#3`, stamp, deps: [[origin, 6]], writes }
      const encoded = encodeDelta(delta)
      t.is(encoded.length, pieces)
      if (pieces === 2) t.is(encoded[1], large)
      const decoded = decodeMessage(Buffer.concat(encoded))
      if (decoded.kind !== 'delta') return t.fail(decoded.kind)
      t.deepEqual([...decoded.delta.writes.keys()], [...writes.keys()])
      for (const [name, value] of decoded.delta.writes) t.true(sameBytes(value, writes.get(name)), name)
    }
  }
})

test('any delta is equal after encoding and decoding', async t => {
  const id = fc.uint8Array({ minLength: 16, maxLength: 16 }).map(bytes => Buffer.from(bytes).toString('hex'))
  const seq = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
  const attributes = fc.array(fc.tuple(fc.string({ maxLength: 20 }), fc.option(fc.uint8Array(), { nil: undefined })))
  const parts = fc.record({
    kind: fc.constantFrom<DeltaKind>('create', 'write', 'renew', 'invalidate'),
    origin: id,
    keyOrigin: id,
    seq,
    keySeq: seq,
    wallMs: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    counter: fc.nat(65_535),
    deps: fc.array(fc.tuple(id, seq), { maxLength: 5 }),
    attributes,
  })
  await fc.assert(
    fc.property(parts, ({ kind, origin, keyOrigin, seq, keySeq, wallMs, counter, deps, attributes }) => {
      const key = kind === 'create' ? `${origin}#${seq}` : `${keyOrigin}#${keySeq}`
      if (kind !== 'create' && key === `${origin}#${seq}`) return
      const delta = { kind, key, stamp: { wallMs, counter, origin, seq }, deps, writes: new SmallMap(attributes) }
      t.deepEqual(decodeMessage(encodeMessage({ kind: 'delta', delta })), { kind: 'delta', delta })
    }),
  )
})

test('numbers above 2^53, unknown kinds and wrong ids are refused', t => {
  const unsafe = [0x08, 12, 0x60, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]
  for (const bytes of [unsafe, [0x08, 99], [], [0x08, 3, 0x1a, 5, 0x0a, 3, 1, 2, 3]]) {
    t.throws(() => decodeMessage(Uint8Array.from(bytes)), { instanceOf: ProtocolError })
  }
})

test('a decoded value does not use the memory of the frame', t => {
  const bytes = encodeMessage(SAMPLES[0]!)
  const message = decodeMessage(bytes)
  bytes.fill(0)
  t.deepEqual(message, SAMPLES[0]!)
})

test('records are sent with their hashes if all are known, and members that do not know the field skip it', t => {
  const [sample] = SAMPLES.filter(({ kind }) => kind === 'reconcileChunk')
  if (sample?.kind !== 'reconcileChunk') return t.fail()
  const body = packRecord(packable(record))
  const hash = { high: 4_294_967_295, low: 7 }
  const records = [5, 0, 2 ** 40].map(ageMs => new PackedRecord(body, ageMs, hash))
  const message: ReplicationMessage = { ...sample, parts: sample.parts.map(part => ({ ...part, records })) }
  const bytes = encodeMessage(message)
  t.deepEqual(plain(decodeMessage(bytes)), plain(message))
  const { root } = protobuf.parse(readFileSync(path.resolve('lib/replication/messages/replication.proto'), 'utf8'))
  const shown = root.lookupType('tribeline.replication.ReplicationMessage').decode(bytes)
  const [part] = (shown as unknown as { parts: { records: unknown[]; agesMs: unknown[]; hashes: unknown[] }[] }).parts
  t.deepEqual([part!.records.length, part!.agesMs.map(Number), part!.hashes.length], [3, [5, 0, 2 ** 40], 3])
  for (let i = 0; i < bytes.length; i++) {
    onlyProtocolError(bytes.subarray(0, i))
    const changed = Uint8Array.from(bytes)
    changed[i]! ^= 0x41
    onlyProtocolError(changed)
  }
})

test('a digest says that its sender has no disk', t => {
  const message: ReplicationMessage = { kind: 'digest', digest, members, ready: true, isInMemory: true }
  const bytes = encodeMessage(message)
  t.deepEqual(decodeMessage(bytes), message)
  t.deepEqual([...bytes.subarray(-3)], [...varint(30 << 3), 1])
})

test('a digest names the shared folder of its sender', t => {
  const folder = { id: 'f', isHolder: true, hasStarted: true, hasCheckedTables: true }
  const message: ReplicationMessage = { kind: 'digest', digest, members, ready: true, folder }
  const bytes = encodeMessage(message)
  t.deepEqual(decodeMessage(bytes), message)
  t.deepEqual([...bytes.subarray(-12)], [...varint((33 << 3) | 2), 9, 10, 1, 102, 16, 1, 24, 1, 32, 1])
})

test('a response says that its sender distrusts the receiver', t => {
  const message: ReplicationMessage = { kind: 'digest', digest, members, ready: true, distrusts: true }
  const bytes = encodeMessage(message)
  t.deepEqual(decodeMessage(bytes), message)
  t.deepEqual([...bytes.subarray(-3)], [...varint(31 << 3), 1])
})

test('a digest says how long its sender awaits peers', t => {
  const message: ReplicationMessage = { kind: 'digest', digest, members, ready: true, awaitsSeconds: 60 }
  const bytes = encodeMessage(message)
  t.deepEqual(decodeMessage(bytes), message)
  t.deepEqual([...bytes.subarray(-3)], [...varint(27 << 3), 60])
})

test('a digest says whether its sender is ready', t => {
  const message: ReplicationMessage = { kind: 'digest', digest, members, ready: true, startup: 2 }
  const bytes = encodeMessage(message)
  t.deepEqual(decodeMessage(bytes), message)
  t.deepEqual([...bytes.subarray(-3)], [...varint(32 << 3), 2])
})

test('a request for an image, and the reason for none, are equal after encoding and decoding', t => {
  const image = { layout: '1.2.3,1', number: 2, offset: 2 ** 33, wholeBytes: 9 }
  const header = SAMPLES.find(message => message.kind === 'reconcileHeader')!
  const messages: ReplicationMessage[] = [
    { kind: 'reconcileStart', id: 1, image },
    { ...header, obstacle: 'size' },
  ]
  for (const message of messages) t.deepEqual(decodeMessage(encodeMessage(message)), message)
})
