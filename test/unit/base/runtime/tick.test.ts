import test from 'ava'
import * as fc from 'fast-check'
import { untilTick } from '../../../../lib/base/runtime/tick.js'

test('ticks fall on multiples of their period', t => {
  t.is(untilTick(0, 100), 100)
  t.is(untilTick(130, 100), 70)
  t.is(untilTick(130, 200), 70)
  t.is(untilTick(130.5, 100), 70, 'a timer takes whole milliseconds')
})

test('a timer that runs a little early does not run again at once', async t => {
  t.is(untilTick(199.2, 100), 101)
  await fc.assert(
    fc.property(
      fc.double({ min: 0, max: 1e12, noNaN: true }),
      fc.integer({ min: 1, max: 60_000 }),
      (nowMs, periodMs) => {
        const waitMs = untilTick(nowMs, periodMs)
        t.true(waitMs >= periodMs / 10 && waitMs <= 1.1 * periodMs + 1)
      },
    ),
  )
})
