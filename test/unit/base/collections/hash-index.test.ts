import test from 'ava'
import * as fc from 'fast-check'
import { HashIndex } from '../../../../lib/base/collections/hash-index.js'

test('an index finds what a Map would, however many numbers share a hash', async t => {
  const tables = fc.constantFrom(1, 4)
  // Few different hashes at both ends of the range, so that many numbers meet, also at the end of a table.
  const hash = fc.constantFrom(0, 1, 5, 28, 60, -1, -4, 0x7fffffff)
  const step = fc.record({ hash, number: fc.nat(60), isAdded: fc.boolean() })
  await fc.assert(
    fc.property(tables, fc.array(step, { maxLength: 300 }), (count, steps) => {
      const index = new HashIndex<number>(count, (number, wanted) => number === wanted)
      const model = new Map<number, number>()
      for (const { hash, number, isAdded } of steps) {
        const known = model.get(number)
        if (isAdded && known === undefined) {
          index.add(hash, number)
          model.set(number, hash)
        } else if (!isAdded && known !== undefined) {
          index.delete(known, number)
          model.delete(number)
        } else if (!isAdded) index.delete(hash, number)
        if (index.size !== model.size) return false
        for (const [one, itsHash] of model) if (index.find(itsHash, one) !== one) return false
        if (index.find(hash, number) !== (model.get(number) === hash ? number : -1)) return false
      }
      return Array.from({ length: count }, (_, place) => index.numbers(place)).every((numbers, place) => {
        const wanted = [...model].filter(([, itsHash]) => (itsHash & (count - 1)) === place).map(([number]) => number)
        return numbers.sort().join() === wanted.sort().join()
      })
    }),
  )
  t.pass()
})
