import test from 'ava'
import * as fc from 'fast-check'
import { decodeText, encodeText, isTextOf } from '../../../../lib/channel/wire/text.js'

test('isTextOf agrees with decoding', async t => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'é', '\u0000', '\ufffd', '\ud800'), maxLength: 3 })
  const bytes = fc.oneof(text.map(encodeText), fc.uint8Array({ maxLength: 2 }))
  await fc.assert(
    fc.property(bytes, text, (stored, other) => {
      t.is(isTextOf(stored, other), decodeText(stored) === other)
      t.true(isTextOf(stored, decodeText(stored)))
    }),
    { numRuns: 2_000 },
  )
})
