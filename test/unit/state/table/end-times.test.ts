import test from 'ava'
import * as fc from 'fast-check'
import { EndTimes } from '../../../../lib/state/table/end-times.js'

test('ended entries are counted exactly, and found within 100 ms', async t => {
  const steps = fc.array(fc.tuple(fc.constantFrom('add', 'add', 'delete', 'wait', 'take'), fc.nat(400)), {
    size: 'medium',
  })
  const wrong: string[] = []
  for (const run of await fc.sample(steps, { numRuns: 200 })) {
    const times: number[] = []
    const ends = new EndTimes(row => times[row]!)
    let rows: number[] = []
    let nowMs = 1_000
    const remove = (row: number): void => {
      ends.delete(row)
      rows = rows.filter(one => one !== row)
    }
    for (const [step, n] of run) {
      if (step === 'add') {
        rows.push(times.push(n < 20 ? Infinity : nowMs + n) - 1)
        ends.add(times.length - 1)
      }
      if (step === 'delete' && rows.length > 0) remove(rows[n % rows.length]!)
      if (step === 'wait') nowMs += n
      if (step === 'take') {
        for (let row = ends.ended(nowMs); row !== undefined; row = ends.ended(nowMs)) {
          if (times[row]! > nowMs) wrong.push('too early')
          remove(row)
        }
        if (rows.some(row => times[row]! <= nowMs - 100)) wrong.push('too late')
      }
      if (ends.countEnded(nowMs) !== rows.filter(row => times[row]! <= nowMs).length) wrong.push('count')
    }
  }
  t.deepEqual(wrong, [])
})
