import test from 'ava'
import * as fc from 'fast-check'
import { Heap } from '../../../../lib/base/collections/heap.js'

test('the first item of a heap is its smallest, whichever items are removed', async t => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(20)), { size: 'medium' })
  for (const run of await fc.sample(steps, { numRuns: 100 })) {
    const values: number[] = []
    const heap = new Heap((a, b) => values[a]! - values[b]!)
    const rows: number[] = []
    for (const [removes, value] of run) {
      if (removes && value % 2 === 0) for (const row of rows.splice(value % rows.length, 1)) heap.delete(row)
      else {
        // Rows need not begin at 0, or follow each other.
        const row = values.length + 1_000 * value
        values[row] = value
        rows.push(row)
        heap.add(row)
      }
    }
    const taken: number[] = []
    for (let row = heap.first; row !== undefined; row = heap.first) {
      taken.push(values[row]!)
      heap.delete(row)
    }
    t.deepEqual(
      taken,
      rows.map(row => values[row]!).sort((a, b) => a - b),
    )
  }
})
