import { readdirSync, readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import test from 'ava'
import * as fc from 'fast-check'
import { SmallMap } from '../../lib/base/collections/small-map.js'
import { ProtocolError } from '../../lib/base/errors.js'
import { judgeHello } from '../../lib/channel/handshake.js'
import { ClusterClock } from '../../lib/channel/membership/cluster-clock.js'
import type { Member } from '../../lib/channel/membership/member.js'
import { MemberTable } from '../../lib/channel/membership/member-table.js'
import { memberTableDefaults } from '../../lib/channel/membership/member-table-types.js'
import { decodeFrame, encodeFrame } from '../../lib/channel/wire/codec.js'
import { decodeDatagram, encodeDatagram } from '../../lib/channel/wire/datagram.js'
import { FrameDecoder, PREFIX_BYTES } from '../../lib/channel/wire/frame.js'
import { decodeValue, encodeValue } from '../../lib/channel/wire/value-codec.js'
import { decodeClientNote, decodeStatus, encodeClientNote, encodeStatus } from '../../lib/http/balance/notes.js'
import { SessionCookie } from '../../lib/http/cookies/session-cookie.js'
import { decodeMessage, encodeMessage } from '../../lib/replication/messages/message-codec.js'
import { SEEN_RANGES_MAX, SeenSet } from '../../lib/replication/model/seen-set.js'
import { PackedRecord } from '../../lib/replication/records/packed-record.js'
import { SessionDelta } from '../../lib/sessions/session/session-delta.js'
import { readNumber } from '../../lib/sessions/session/session-numbers.js'
import { anyText } from '../helpers/any-text.js'
import { nextFrame } from '../helpers/frames.js'
import { TOMCAT_DECODERS } from './integrations/tomcat/decoders.js'
import { IMAGE_DECODERS } from './replication/image/decoders.js'
import { TABLE_DECODERS } from './state/table/decoders.js'

/** Feeds invalid bytes to all code that reads from the network. */

/** Number of inputs of each kind. `npm run fuzz` uses more. */
const RUNS = Number(process.env['FUZZ_RUNS'] ?? 100)
/** Most memory that one input of a few kilobytes can take while it is read. */
const GROWTH_BYTES_MAX = 16 * 1024 * 1024

interface Decoder {
  readonly name: string
  /** Valid inputs. Invalid ones are made from them. */
  readonly samples: readonly Uint8Array[]
  /** Throws ProtocolError, or checks the result. Any other error is a failure. */
  readonly decode: (bytes: Uint8Array) => void
}

const member: Member = { id: '000102030405060708090a0b0c0d0e0f', name: 'node1', host: '10.0.0.1', port: 4000 }
const golden = new Map(
  readdirSync('test/golden')
    .filter(file => file.endsWith('.hex'))
    .map(file => [
      file.replace('.hex', ''),
      new Uint8Array(Buffer.from(readFileSync(`test/golden/${file}`, 'utf8').trim(), 'hex')),
    ]),
)
const replication = [...golden].filter(([name]) => name.startsWith('replication-')).map(([, bytes]) => bytes)
const framed = [...golden]
  .filter(([name]) => !name.startsWith('replication-') && name !== 'datagram')
  .map(([, bytes]) => bytes)
const cycle: { self?: unknown } = {}
cycle.self = cycle
const values = [
  null,
  undefined,
  'text '.repeat(50),
  { user: 'a', list: [1, -1, 2.5, 1n << 70n], when: new Date(0) },
  new Map<unknown, unknown>([
    ['k', new Set([1, 'x'])],
    [2, { a: 1, b: { c: new Float64Array([1, 2]) } }],
  ]),
  [{ a: 1 }, { a: 2 }, { a: 3 }],
  new TypeError('wrong'),
  /x/g,
  new Uint8Array(300),
  cycle,
  ['request', 7, { of: 'rpc' }],
].map(value => encodeValue(value))

const table = new MemberTable(
  member,
  { bytes: length => new Uint8Array(length), uint32: () => 0 },
  memberTableDefaults,
  () => {},
  0,
)
const clock = new ClusterClock(1_750_000_000_123, 0)
const context = { group: 'shop', local: member, incarnation: 0, stopping: false, table, clock, membersMax: 10 }

const DECODERS: readonly Decoder[] = [
  ...TOMCAT_DECODERS,
  ...TABLE_DECODERS,
  // Each input needs two replicas, which is too slow for `npm test`.
  ...(process.env['FUZZ_RUNS'] === undefined ? [] : IMAGE_DECODERS),
  {
    name: 'a frame, and the handshake it may be',
    samples: framed.map(bytes => bytes.subarray(PREFIX_BYTES)),
    decode: bytes => {
      const frame = decodeFrame(bytes)
      if (frame === undefined) return
      same(decodeFrame(encodeFrame(frame).subarray(PREFIX_BYTES)), frame)
      if (frame.kind === 'hello') encodeFrame(judgeHello(context, frame, 0))
    },
  },
  {
    name: 'a stream of frames',
    samples: [Buffer.concat(framed), ...framed],
    decode: bytes => {
      const decoder = new FrameDecoder(65_536)
      let taken = 0
      for (let at = 0; at < bytes.length; at += 7) {
        decoder.push(bytes.slice(at, at + 7))
        for (let frame = nextFrame(decoder); frame !== undefined; frame = nextFrame(decoder)) {
          taken += PREFIX_BYTES + frame.length
          decodeFrame(frame)
        }
        same(decoder.bufferedBytes + taken, Math.min(at + 7, bytes.length))
      }
    },
  },
  {
    name: 'a datagram',
    samples: [golden.get('datagram') ?? new Uint8Array()],
    decode: bytes => {
      const heartbeat = decodeDatagram(bytes)
      if (heartbeat !== undefined) same(decodeDatagram(encodeDatagram(heartbeat)), heartbeat)
    },
  },
  {
    name: 'a replication message, and the seen-set of a digest',
    samples: replication,
    decode: bytes => {
      const message = decodeMessage(bytes)
      same(decodeMessage(encodeMessage(message)), message)
      if (message.kind !== 'digest' && message.kind !== 'reconcileHeader') return
      const set = SeenSet.from(message.digest)
      same(set.digest(), message.digest)
      same([set.covers(message.digest), set.missing(message.digest)], [true, []])
      if (message.digest.some(({ ranges }) => ranges.length > SEEN_RANGES_MAX)) throw new Error('Too many ranges')
      if (new SeenSet().missing(message.digest).some(({ ranges }) => ranges.length > 4_096)) throw new Error('Too many')
    },
  },
  {
    name: 'how many clients a member has',
    samples: [
      encodeStatus({ clients: 100_000, weight: 250, isReached: true, isOn: false, decidedAtMs: 1_750_000_000_000 }),
    ],
    decode: bytes => {
      const status = decodeStatus(bytes)
      same(decodeStatus(encodeStatus(status)), status)
    },
  },
  {
    name: 'which clients have moved',
    samples: [encodeClientNote({ sent: ['a session', 'ü'], arrived: ['another'] })],
    decode: bytes => void decodeClientNote(encodeClientNote(decodeClientNote(bytes))),
  },
  {
    name: 'a value',
    samples: values,
    decode: bytes => {
      let failed: unknown
      try {
        decodeValue(bytes)
      } catch (error) {
        failed = error
      }
      // An earlier input must not change the result of a later one.
      same(decodeValue(KNOWN_BYTES), KNOWN)
      if (failed !== undefined) throw failed
    },
  },
  {
    name: 'an attribute of a session',
    samples: values,
    decode: bytes => void new SessionDelta({ encode: encodeValue, decode: decodeValue }, [['x', bytes]]).get('x'),
  },
  {
    name: 'a number of a session',
    samples: ['1800', '0', '-1', '9007199254740991'].map(number => Buffer.from(number)),
    decode: bytes => {
      const number = readNumber(bytes)
      if (number === undefined) throw new ProtocolError('No number')
      if (!Number.isSafeInteger(number)) throw new Error(`${number}`)
    },
  },
]

const KNOWN = { a: [{ b: 1 }, { b: 2 }], when: new Date(5) }
const KNOWN_BYTES = encodeValue(KNOWN)

/** Ways to damage bytes. Several are applied one after the other. */
type Damage =
  | { readonly kind: 'cut'; readonly at: number }
  | { readonly kind: 'flip'; readonly at: number; readonly bits: number }
  | { readonly kind: 'insert'; readonly at: number; readonly bytes: Uint8Array }
  | { readonly kind: 'repeat'; readonly at: number; readonly length: number; readonly times: number }

/** Lengths larger than any input, as varints and in the form of MessagePack. */
const LARGE = [
  'ffffffff0f',
  'ffffffff07',
  'ffffffffffffffffff01',
  '808080808001',
  'ddffffffff',
  'dfffffffff',
  'dbfffffff0',
].map(hex => new Uint8Array(Buffer.from(hex, 'hex')))

function damage(): fc.Arbitrary<Damage> {
  const at = fc.nat(4_000)
  const bytes = fc.oneof(fc.uint8Array({ maxLength: 12 }), fc.constantFrom(...LARGE))
  return fc.oneof(
    fc.record({ kind: fc.constant('cut' as const), at }),
    fc.record({ kind: fc.constant('flip' as const), at, bits: fc.integer({ min: 1, max: 255 }) }),
    fc.record({ kind: fc.constant('insert' as const), at, bytes }),
    fc.record({ kind: fc.constant('repeat' as const), at, length: fc.nat(200), times: fc.nat(20) }),
  )
}

function damaged(sample: Uint8Array, steps: readonly Damage[]): Uint8Array {
  let bytes: Uint8Array = Uint8Array.from(sample)
  for (const step of steps) {
    const at = step.at % (bytes.length + 1)
    if (step.kind === 'cut') bytes = bytes.slice(0, at)
    else if (step.kind === 'insert') bytes = joined(bytes.subarray(0, at), step.bytes, bytes.subarray(at))
    else if (step.kind === 'repeat') {
      const piece = bytes.subarray(at, at + step.length)
      bytes = joined(bytes.subarray(0, at), ...Array<Uint8Array>(step.times).fill(piece), bytes.subarray(at))
    } else if (at < bytes.length) bytes[at]! ^= step.bits
  }
  return bytes
}

function joined(...parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(parts))
}

for (const { name, samples, decode } of DECODERS) {
  /** Returns true for a valid input and false after a ProtocolError. Any other error is thrown. */
  const accepts = (bytes: Uint8Array): boolean => {
    const before = used()
    let valid = true
    try {
      decode(bytes)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      valid = false
    }
    const growth = used() - before
    if (growth > GROWTH_BYTES_MAX) throw new Error(`${bytes.length} bytes took ${growth}`)
    return valid
  }

  test(`${name}: valid bytes are accepted`, t => {
    t.true(samples.length > 0)
    for (const sample of samples) t.true(accepts(sample))
  })

  test(`${name}: any bytes are accepted or refused with a ProtocolError`, async t => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), bytes => void accepts(bytes)),
      { numRuns: RUNS },
    )
    t.pass()
  })

  test(`${name}: the same for valid bytes that are cut off, changed, extended and repeated`, async t => {
    const steps = fc.array(damage(), { minLength: 1, maxLength: 4 })
    let refused = 0
    await fc.assert(
      fc.property(fc.constantFrom(...samples), steps, (sample, list) => {
        if (!accepts(damaged(sample, list))) refused++
      }),
      { numRuns: 3 * RUNS },
    )
    t.true(refused > 0)
  })

  test(`${name}: the same for lengths above the number of bytes, at every place`, t => {
    let refused = 0
    for (const sample of samples) {
      const step = Math.max(1, Math.floor(sample.length / Math.min(100, RUNS / 4)))
      for (let at = 0; at <= sample.length; at += step) {
        for (const large of LARGE) {
          if (!accepts(joined(sample.subarray(0, at), large, sample.subarray(at + 1)))) refused++
          if (!accepts(joined(sample.subarray(0, at), large))) refused++
        }
      }
    }
    t.true(refused > 0)
  })
}

test('a cookie: any text, even a signed one that is cut off or changed, gives a valid id or none', async t => {
  const cookie = new SessionCookie('sid', 'secret')
  const valid = cookie.issue('the-id', false).split(';')[0] ?? ''
  const text = fc.oneof(
    fc.string({ maxLength: 200 }),
    anyText({ maxLength: 200 }),
    fc.tuple(fc.nat(), fc.string({ maxLength: 3 })).map(([at, more]) => {
      const cut = at % valid.length
      return valid.slice(0, cut) + more + valid.slice(cut + (at % 3))
    }),
  )
  await fc.assert(
    fc.property(text, header => {
      const id = cookie.read(header, undefined).id
      t.true(id === undefined || id === 'the-id')
      t.is(cookie.read(`sid=${encodeURIComponent(header)}`, undefined).id, undefined)
    }),
    { numRuns: RUNS },
  )
  t.is(cookie.read(valid, undefined).id, 'the-id')
})

function used(): number {
  // `process.memoryUsage` would also read a file of the system at each call.
  const { used_heap_size, external_memory } = getHeapStatistics()
  return used_heap_size + external_memory
}

/** Throws unless both values are equal. Views and Buffers are equal if their bytes are. */
function same(actual: unknown, expected: unknown): void {
  const [a, b] = [plain(actual), plain(expected)]
  if (a !== b) throw new Error(`${a} is not ${b}`)
}

function plain(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.length).toString('hex')
  if (value instanceof Map || value instanceof SmallMap || Array.isArray(value)) {
    return `[${[...value].map(plain).join()}]`
  }
  if (typeof value !== 'object' || value === null || value instanceof Date) return JSON.stringify(value) ?? 'undefined'
  if (value instanceof PackedRecord) {
    const { source, start, end, ageMs, hash } = value
    return plain({ bytes: source.subarray(start, end), ageMs, hash })
  }
  const entries = Object.entries(value).map(([name, each]) => `${JSON.stringify(name)}:${plain(each)}`)
  return `{${entries.join()}}`
}
