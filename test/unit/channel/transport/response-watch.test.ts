import test from 'ava'
import { ResponseWatch } from '../../../../lib/channel/transport/response-watch.js'

for (const [isAwaited, slowdown, expected] of [
  [false, 1, 10],
  [false, 4, 40],
  [true, 1, 1],
  [true, 4, 1],
] as const) {
  const what = isAwaited ? 'an acknowledgement is due' : 'no acknowledgement is due'
  test(`if ${what} and the slowdown is ${slowdown}, a silent member is asked in tick ${expected}`, t => {
    const watch = new ResponseWatch()
    watch.isOwed = true
    let ticks = 1
    while (!watch.tick(isAwaited, slowdown) && ticks < 100) ticks++
    t.is(ticks, expected)
  })
}
