import { deserialize, serialize } from 'node:v8'
import { decodeValue, encodeValue } from '../../lib/channel/wire/value-codec.js'
import { type Bench, medianRows, type Row } from '../harness/bench.js'
import { type Codec, HAND_CODECS } from './hand-codecs.js'

/** The codecs alone, in this process. */
export const codec: Bench = {
  name: 'codec',
  title: 'Encoding and decoding',
  describe:
    'Each message that has hand-written code, beside protobufjs for the same fields. A session value has no schema, so it ' +
    'stands beside v8.serialize and JSON.',
  measures: [
    { key: 'bytes', title: 'size', unit: 'B', better: 'less' },
    { key: 'encodesPerSecond', title: 'encoded', unit: '1/s', better: 'more' },
    { key: 'decodesPerSecond', title: 'decoded', unit: '1/s', better: 'more' },
    { key: 'againstLast', title: 'both, against protobufjs or JSON', unit: 'x', better: 'more' },
  ],
  charts: [
    {
      title: 'Encode and decode, against protobufjs or JSON',
      kind: 'bars',
      x: 'what',
      series: ['codec'],
      y: 'againstLast',
    },
  ],
  run: async ({ quick, passes, progress }) => {
    const rows: Row[] = []
    for (let pass = 1; pass <= passes; pass++) {
      progress(`codec: pass ${pass} of ${passes}`)
      rows.push(...compareAll(quick ? 5 : ROUND_MS))
    }
    return { rows: medianRows(rows) }
  },
}

const ROUND_MS = 60

function compareAll(roundMs: number): Row[] {
  const items = [1, 2, 3].map(n => ({ article: `article-${n}`, count: n, price: 12.5 * n }))
  const cart = { user: 'ada@example.org', items, currency: 'EUR', gift: false }
  return [
    ...compare(roundMs, 'value', {
      tribeline: { encode: () => encodeValue(cart), decode: decodeValue },
      'v8.serialize': { encode: () => serialize(cart), decode: deserialize },
      JSON: { encode: () => Buffer.from(JSON.stringify(cart)), decode: bytes => JSON.parse(bytes.toString()) },
    }),
    ...Object.entries(HAND_CODECS).flatMap(([what, [tribeline, protobufjs]]) =>
      compare(roundMs, what, { tribeline, protobufjs }),
    ),
  ]
}

function compare(roundMs: number, what: string, codecs: Readonly<Record<string, Codec>>): Row[] {
  const speeds = Object.entries(codecs).map(([name, { encode, decode }]) => {
    // A copy, because the memory of frames is used again.
    const bytes = Buffer.from(encode())
    const encodesPerSecond = perSecond(roundMs, encode)
    const decodesPerSecond = perSecond(roundMs, () => decode(bytes))
    const seconds = 1 / encodesPerSecond + 1 / decodesPerSecond
    return { name, seconds, bytes: bytes.length, encodesPerSecond, decodesPerSecond }
  })
  return speeds.map(({ name, seconds, ...values }) => ({
    labels: { what, codec: name },
    values: { ...values, againstLast: speeds.at(-1)!.seconds / seconds },
  }))
}

/** After a warm-up of the same length. */
function perSecond(roundMs: number, run: () => unknown): number {
  let rate = 0
  for (let round = 0; round < 2; round++) {
    const startedAt = performance.now()
    let count = 0
    for (; performance.now() - startedAt < roundMs; count += 64) for (let i = 0; i < 64; i++) run()
    rate = (count * 1_000) / (performance.now() - startedAt)
  }
  return Math.round(rate)
}
