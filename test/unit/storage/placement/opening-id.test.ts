import test from 'ava'
import * as fc from 'fast-check'
import { idWithin, openingId, partitionOf, partitionOfKey } from '../../../../lib/storage/placement/opening-id.js'

const letters = [...'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_']
const id = fc.array(fc.constantFrom(...letters), { minLength: 32, maxLength: 32 }).map(all => all.join(''))

test('an id is changed at its end only, until it lies in a wanted partition', async t => {
  await fc.assert(
    fc.property(id, fc.nat(127), (drawn, partition) => {
      const near = idWithin(drawn, new Set([partition]), 128)
      t.is(partitionOf(near, 128), partition)
      t.is(near.length, drawn.length)
      t.is(near.slice(0, -3), drawn.slice(0, -3))
    }),
  )
  t.is(idWithin('as it is', new Set(), 128), 'as it is')
})

test('an id of an opening names its partition, and later ones come later', t => {
  const process = '018bcfe56a9b95aabbccddeeff001122'
  const [first, second] = [openingId(process, 127, 1_800_000_000_000), openingId(process, 127, 1_800_000_000_001)]
  t.is(first.length, 32)
  t.is(partitionOfKey(first), 127)
  t.true(first < second)
})
