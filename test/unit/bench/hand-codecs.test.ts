import test from 'ava'
import { HAND_CODECS } from '../../../bench/codec/hand-codecs.js'

for (const [what, pair] of Object.entries(HAND_CODECS)) {
  test(`${what}: the hand-written code and protobufjs write the same fields`, t => {
    // Fields may be in any order.
    const [byHand, bySchema] = pair.map(({ encode }) =>
      Buffer.from(Uint8Array.from(encode()).sort()).toString('base64'),
    )
    t.is(byHand, bySchema)
    t.truthy(pair[0].decode(pair[1].encode()))
    t.truthy(pair[1].decode(pair[0].encode()))
  })
}
