import test from 'ava'
import fc from 'fast-check'
import { Heap } from '../../../../lib/base/collections/heap.js'

test('the first item of a heap is its smallest, whichever items are removed', t => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(20)), { size: 'medium' })
  for (const run of fc.sample(steps, { numRuns: 100, seed: 1 })) {
    const heap = new Heap<{ value: number; heapAt: number }>((a, b) => a.value - b.value)
    const items: { value: number; heapAt: number }[] = []
    for (const [removes, value] of run) {
      if (removes && value % 2 === 0) for (const item of items.splice(value % items.length, 1)) heap.delete(item)
      else heap.add(items[items.push({ value, heapAt: -1 }) - 1]!)
    }
    const taken: number[] = []
    for (let item = heap.first; item !== undefined; item = heap.first) {
      taken.push(item.value)
      heap.delete(item)
    }
    t.deepEqual(
      taken,
      items.map(({ value }) => value).sort((a, b) => a - b),
    )
  }
})
