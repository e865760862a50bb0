import test from 'ava'
import * as fc from 'fast-check'
import { QueueMap } from '../../../../lib/base/collections/queue-map.js'

test('the oldest key of a QueueMap is the first one of its iterator', async t => {
  const step = fc.tuple(fc.constantFrom('set', 'delete', 'renew', 'shift', 'shift'), fc.nat(700))
  const property = fc.property(fc.array(step, { minLength: 1_500, maxLength: 1_500 }), steps => {
    const map = new QueueMap(Array.from({ length: 600 }, (_, key) => [key, true] as const))
    const isRight = steps.every(([kind, key]) => {
      if (kind !== 'set') map.delete(kind === 'shift' ? (map.oldest() ?? key) : key)
      if (kind === 'set' || kind === 'renew') map.set(key, true)
      return map.oldest() === [...map.keys()][0]
    })
    map.clear()
    return isRight && map.oldest() === undefined
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 5 }))
})
