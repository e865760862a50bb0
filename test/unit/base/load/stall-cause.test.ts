import test from 'ava'
import { StallCause } from '../../../../lib/base/load/stall-cause.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

const OPTIONS = { tickMs: 50, stallFenceMs: 1_000, stallFenceTimeoutMs: 5_000 }
const pages = (count: number): number[] => Array<number>(count).fill(10)

/** The times between the responses of one turn. */
const TURNS: Record<string, readonly [gapsMs: number[], isLoad: boolean]> = {
  'many pages': [pages(300), true],
  'a few slow pages': [[900, 900], true],
  'one long block': [[1_100], false],
  'a pause before many pages': [[1_100, ...pages(300)], false],
  'a pause after many pages': [[...pages(150), 1_100], false],
  'pages for longer than a request waits': [pages(610), false],
  'a short turn': [pages(50), false],
}

for (const [title, [gapsMs, isLoad]] of Object.entries(TURNS)) {
  test(`a copy that is old after ${title} is ${isLoad ? '' : 'not '}excused by load`, t => {
    const clock = new VirtualClock()
    let isFresh = false
    const stalls = new StallCause(clock, OPTIONS, () => isFresh)
    for (const gapMs of gapsMs) {
      clock.advance(gapMs)
      stalls.progress()
    }
    stalls.tick()
    t.is(stalls.isLoad(), isLoad)
    isFresh = true
    t.is(stalls.tick(), undefined)
  })
}
