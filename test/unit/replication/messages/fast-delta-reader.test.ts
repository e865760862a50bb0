import test from 'ava'
import fc from 'fast-check'
import { SmallMap } from '../../../../lib/base/collections/small-map.js'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { encodeDelta } from '../../../../lib/replication/messages/delta-codec.js'
import { readPlainDelta } from '../../../../lib/replication/messages/fast-delta-reader.js'
import { joined } from '../../../../lib/replication/messages/fragments.js'
import { decodeMessage } from '../../../../lib/replication/messages/message-codec.js'
import type { Delta } from '../../../../lib/replication/model/delta.js'
import { equal } from '../../../helpers/equal.js'

const IDS = ['a', 'b', 'c'].map(digit => digit.repeat(32))

const number = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: 2 ** 48 }))
const value = fc.option(fc.uint8Array({ maxLength: 200 }), { nil: undefined })

const delta = fc
  .record({
    origin: fc.constantFrom(...IDS),
    seq: number,
    wallMs: fc.integer({ min: 1, max: 2 ** 48 - 1 }),
    counter: fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 65_535 })),
    creator: fc.constantFrom(...IDS),
    createdAs: number,
    deps: fc.array(fc.tuple(fc.constantFrom(...IDS), number), { maxLength: 2 }),
    writes: fc.array(fc.tuple(fc.string({ maxLength: 140 }), value), { maxLength: 4 }),
  })
  .map(({ origin, seq, wallMs, counter, creator, createdAs, deps, writes }): Delta => {
    const isCreation = creator === origin && createdAs === seq
    return {
      kind: isCreation ? 'create' : 'write',
      key: `${creator}#${createdAs}`,
      stamp: { wallMs, counter, origin, seq },
      deps,
      writes: new SmallMap(writes),
    }
  })

/** Reads a delta with the general reader. */
function byRules(bytes: Uint8Array): Delta | undefined {
  try {
    const message = decodeMessage(bytes, 'copied')
    return message.kind === 'delta' ? message.delta : undefined
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

/** The delta in a form that can be compared: with copied values and without `isLent`. */
function settled({ isLent: _, writes, ...rest }: Delta): unknown {
  return { ...rest, writes: [...writes].map(([name, bytes]) => [name, bytes === undefined ? bytes : [...bytes]]) }
}

test('the fast reader and the general reader agree on every delta, damaged or not', t => {
  let short = 0
  fc.assert(
    fc.property(delta, fc.array(fc.tuple(fc.nat(400), fc.nat(255)), { maxLength: 2 }), (made, damage) => {
      const bytes = Uint8Array.from(joined(encodeDelta(made)))
      for (const [at, bits] of damage) bytes[at % bytes.length]! ^= bits
      // The caller has checked the kind of the message already.
      if (bytes[0] !== 8 || bytes[1] !== 1) return
      const plain = readPlainDelta(bytes)
      if (plain === undefined) return
      short++
      const wanted = byRules(bytes)
      equal(t, settled(plain), wanted && settled(wanted))
    }),
    { numRuns: 5_000 },
  )
  t.true(short > 1_000, `${short}`)
})

test('the fast reader reads usual deltas and leaves unusual ones to the general reader', t => {
  const stamp = { wallMs: 1_700_000_000_000, counter: 0, origin: IDS[0]!, seq: 1_000_000 }
  const writes = new SmallMap<Uint8Array | undefined>([
    ['name', new Uint8Array(64).fill(3)],
    ['gone', undefined],
  ])
  const usual: Delta = { kind: 'write', key: `${IDS[0]}#7`, stamp, deps: [[IDS[0]!, 9]], writes }
  const isShort = (changed: Partial<Delta>): boolean =>
    readPlainDelta(Uint8Array.from(joined(encodeDelta({ ...usual, ...changed })))) !== undefined
  t.true(isShort({}))
  t.true(isShort({ key: `${IDS[1]}#70000` }))
  t.true(isShort({ deps: [] }))
  t.true(isShort({ writes: new SmallMap() }))
  t.true(isShort({ stamp: { ...stamp, counter: 3 } }))
  t.false(isShort({ kind: 'create', key: `${IDS[0]}#${stamp.seq}` }))
  t.false(isShort({ kind: 'renew' }))
  t.false(
    isShort({
      deps: [
        [IDS[0]!, 9],
        [IDS[1]!, 9],
      ],
    }),
  )
  t.false(isShort({ writes: new SmallMap(Array.from({ length: 65 }, (_, n) => [`${n}`, undefined])) }))
})

test('the fast reader returns undefined if a delta is cut off', t => {
  const stamp = { wallMs: 1_700_000_000_000, counter: 1, origin: IDS[0]!, seq: 5 }
  const writes = new SmallMap([['n', new Uint8Array(3)]])
  const bytes = joined(encodeDelta({ kind: 'write', key: `${IDS[1]}#7`, stamp, deps: [[IDS[0]!, 4]], writes }))
  for (let end = 2; end < bytes.length; end++) t.is(readPlainDelta(Uint8Array.from(bytes.subarray(0, end))), undefined)
})
