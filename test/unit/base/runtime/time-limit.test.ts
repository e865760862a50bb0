import test from 'ava'
import { setRunningTimer } from '../../../../lib/base/runtime/running-timer.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

for (const [pauseMs, expectedMs] of [
  [0, 1_000],
  [990, 1_740],
  [60_000, 60_750],
] as const) {
  test(`after a pause of ${pauseMs} ms, a limit of a second ends at ${expectedMs} ms`, t => {
    const clock = new VirtualClock()
    const ends: number[] = []
    setRunningTimer(clock, 1_000, () => ends.push(clock.nowMs))
    clock.nowMs += pauseMs
    clock.advance(5_000)
    t.deepEqual(ends, [expectedMs])
  })
}

test('a limit can be cancelled in a later step', t => {
  const clock = new VirtualClock()
  let hasEnded = false
  const timer = setRunningTimer(clock, 1_000, () => (hasEnded = true))
  clock.advance(600)
  timer.cancel()
  clock.advance(5_000)
  t.false(hasEnded)
})
