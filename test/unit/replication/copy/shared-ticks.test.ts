import test from 'ava'
import { SharedTicks } from '../../../../lib/replication/copy/shared-ticks.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

test('an idle replica gets every tenth tick, the one after its wake-up, and the one after a stall', t => {
  const clock = new VirtualClock()
  const ticks = new SharedTicks(clock, { tickMs: 100, stallFenceMs: 300 })
  const [idle, busy] = [[], []] as [number[], number[]]
  const timer = ticks.add(idle, () => idle.push(ticks.last.agoMs(clock.monotonic())) < 0)
  ticks.add(busy, () => busy.push(0) > 0)
  const run = (count: number, gapMs = 100): number[] => {
    for (let tick = 0; tick < count; tick++) {
      clock.advance(gapMs)
      ticks.run(clock.monotonic())
    }
    return idle.splice(0)
  }
  t.deepEqual([run(21), busy.length], [[100, 100, 100], 21])
  ticks.wake(idle)
  t.deepEqual([run(1), run(1), run(1, 500)], [[100], [], [500]])
  timer.cancel()
  ticks.wake(idle)
  t.deepEqual(run(20), [])
})
