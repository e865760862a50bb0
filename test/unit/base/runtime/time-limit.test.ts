import test from 'ava'
import { TimeLimit } from '../../../../lib/base/runtime/time-limit.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

for (const [pauseMs, expectedMs] of [
  [0, 1_000],
  [990, 1_740],
  [60_000, 60_750],
] as const) {
  test(`after a pause of ${pauseMs} ms, a limit of a second ends at ${expectedMs} ms`, t => {
    const clock = new VirtualClock()
    const ends: number[] = []
    new TimeLimit(clock, 1_000, () => ends.push(clock.nowMs))
    clock.nowMs += pauseMs
    clock.advance(5_000)
    t.deepEqual(ends, [expectedMs])
  })
}

test('a limit can be cancelled in a later step', t => {
  const clock = new VirtualClock()
  let hasEnded = false
  const timer = new TimeLimit(clock, 1_000, () => (hasEnded = true))
  clock.advance(600)
  timer.cancel()
  clock.advance(5_000)
  t.false(hasEnded)
})

test('a limit ends in a process that is late in every turn', t => {
  const clock = new VirtualClock()
  const limit = new TimeLimit(clock, 1_000)
  const left = Array.from({ length: 5 }, () => {
    clock.nowMs += 2_000
    const { leftMs } = limit
    clock.advance(0)
    return leftMs
  })
  t.deepEqual(left, [750, 500, 250, 1, 0])
})

test('input that is read right after a pause in the last step is in time', t => {
  const clock = new VirtualClock()
  const limit = new TimeLimit(clock, 1_000, () => t.fail())
  clock.advance(800)
  clock.nowMs += 5_000
  clock.soon(() => limit.cancel())
  clock.advance(5_000)
  t.is(limit.leftMs, 0)
})
