import { Buffer } from 'node:buffer'
import test from 'ava'
import * as fc from 'fast-check'
import { memoryOf, offsetOf, viewOf } from '../../../../lib/channel/wire/view.js'

test('memoryOf and offsetOf are correct, whichever views were made or asked for before', async t => {
  const memory = new ArrayBuffer(64)
  const known: Uint8Array[] = [Buffer.alloc(4), new Uint8Array(memory, 7, 5), Buffer.from(memory, 3, 9)]
  const step = fc.tuple(fc.constantFrom('make', 'memory', 'offset'), fc.nat(40))
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), steps => {
      for (const [what, at] of steps) {
        if (what === 'make') known.push(viewOf(memory, at, 20))
        const bytes = known[at % known.length] as Uint8Array
        if (what === 'memory') t.is(memoryOf(bytes), bytes.buffer)
        if (what === 'offset') t.is(offsetOf(bytes), bytes.byteOffset)
      }
    }),
  )
})
