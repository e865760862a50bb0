import test from 'ava'
import fc from 'fast-check'
import { type Ending, EndTimes } from '../../../../lib/state/entries/end-times.js'

test('ended entries are counted exactly, and found within 100 ms', t => {
  const steps = fc.array(fc.tuple(fc.constantFrom('add', 'add', 'delete', 'wait', 'take'), fc.nat(400)), {
    size: 'medium',
  })
  const wrong: string[] = []
  for (const run of fc.sample(steps, { numRuns: 200, seed: 1 })) {
    const ends = new EndTimes<Ending>()
    let entries: Ending[] = []
    let nowMs = 1_000
    const remove = (entry: Ending): void => {
      ends.delete(entry)
      entries = entries.filter(one => one !== entry)
    }
    for (const [step, n] of run) {
      if (step === 'add') ends.add(entries[entries.push({ endMs: n < 20 ? Infinity : nowMs + n, slotAt: 0 }) - 1]!)
      if (step === 'delete' && entries.length > 0) remove(entries[n % entries.length]!)
      if (step === 'wait') nowMs += n
      if (step === 'take') {
        for (let entry = ends.ended(nowMs); entry !== undefined; entry = ends.ended(nowMs)) {
          if (entry.endMs > nowMs) wrong.push('too early')
          remove(entry)
        }
        if (entries.some(({ endMs }) => endMs <= nowMs - 100)) wrong.push('too late')
      }
      if (ends.countEnded(nowMs) !== entries.filter(({ endMs }) => endMs <= nowMs).length) wrong.push('count')
    }
  }
  t.deepEqual(wrong, [])
})
