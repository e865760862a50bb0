import test from 'ava'
import { SharedTicks } from '../../../../lib/replication/copy/shared-ticks.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

test('an idle replica gets one of 20 ticks, the one after its wake-up, and the one after a stall', t => {
  const clock = new VirtualClock()
  const ticks = new SharedTicks(clock, { tickMs: 100, stallFenceMs: 300 })
  const [idle, busy] = [[], []] as [number[], number[]]
  const timer = ticks.add(idle, {
    run: () => idle.push(ticks.last.agoMs(clock.monotonic())),
    needsTicks: () => false,
    isBusy: () => false,
  })
  ticks.add(busy, { run: () => busy.push(0), needsTicks: () => true, isBusy: () => true })
  const run = (count: number, gapMs = 100): number[] => {
    for (let tick = 0; tick < count; tick++) {
      clock.advance(gapMs)
      ticks.run(clock.monotonic())
    }
    return idle.splice(0)
  }
  t.deepEqual([run(41), busy.length], [[100, 100, 100], 41])
  ticks.wake(idle)
  t.deepEqual([run(1), run(1), run(1, 500)], [[100], [], [500]])
  timer.cancel()
  ticks.wake(idle)
  t.deepEqual(run(20), [])
})
