import test from 'ava'
import { type Job, Scheduler } from '../../../../lib/base/runtime/scheduler.js'
import { LastTick } from '../../../../lib/base/runtime/tick.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

function bench() {
  const clock = new VirtualClock()
  const scheduler = Scheduler.of(clock)
  const add = (given: Partial<Job> = {}) => {
    const job = { isBusy: false, ticks: [] as number[] }
    const ticker = scheduler.add({
      tickMs: 100,
      isBusy: () => job.isBusy,
      run: () => void job.ticks.push(clock.nowMs),
      ...given,
    })
    return Object.assign(job, ticker)
  }
  return { clock, scheduler, add }
}

test('a job sleeps unless it is busy, and hurry brings its next tick forward', t => {
  const { clock, add } = bench()
  const job = add()
  clock.advance(1_120)
  job.hurry()
  clock.advance(500)
  t.deepEqual(job.ticks.splice(0), [100, 500, 1_000, 1_500])
  job.isBusy = true
  job.hurry()
  clock.advance(200)
  job.isBusy = false
  clock.advance(700)
  job.cancel()
  clock.advance(1_000)
  t.deepEqual(job.ticks, [1_700, 1_800, 1_900, 2_000, 2_500])
})

test('wake makes all jobs tick fast for 5 s', t => {
  const { clock, scheduler, add } = bench()
  const jobs = [add(), add({ tickMs: 200, sleepMs: 1_000 })]
  clock.advance(1_000)
  for (const { ticks } of jobs) ticks.length = 0
  scheduler.wake()
  clock.advance(7_000)
  t.deepEqual(
    jobs.map(({ ticks }) => ticks.length),
    [50 + 4, 25 + 2],
  )
})

test('a job that throws stops neither itself nor another job', t => {
  const { clock, add } = bench()
  add({ run: () => JSON.parse('') })
  const other = add()
  for (const ms of [100, 400]) t.throws(() => clock.advance(ms), { instanceOf: SyntaxError })
  clock.advance(0)
  t.deepEqual(other.ticks, [100, 500])
})

test('a busy job rests for the time that it returns', t => {
  const { clock, add } = bench()
  const ticks: number[] = []
  add({ isBusy: () => true, run: () => ticks.push(clock.nowMs) && 250 })
  clock.advance(1_000)
  t.deepEqual(ticks, [100, 400, 700, 1_000])
})

test('the end of a turn with a request counts as a tick, unless the turn was a stall', t => {
  const clock = new VirtualClock()
  const last = new LastTick(clock)
  const agoAfterTurnOf = (ms: number): number => {
    clock.advance(400)
    last.keepUp(clock.nowMs, { tickMs: 100, stallFenceMs: 1_000 })
    clock.nowMs += ms
    clock.advance(0)
    return last.agoMs(clock.nowMs)
  }
  t.deepEqual([agoAfterTurnOf(10), agoAfterTurnOf(1_200)], [0, 1_600])
})

test('a job that another one cancels does not run, although both are due together', t => {
  const { clock, add } = bench()
  add({ run: () => second.cancel() })
  const second = add()
  clock.advance(1_000)
  t.deepEqual(second.ticks, [])
})

test('slices share the time by which the timer keeps being late, but get nothing after one pause', t => {
  const extraAfter = (...turnsMs: number[]): number => {
    const { clock, scheduler, add } = bench()
    add({ isBusy: () => true })
    for (const turnMs of turnsMs) {
      clock.nowMs += turnMs
      clock.advance(0)
    }
    let extraMs = 0
    while (scheduler.mayExtend(1)) extraMs++
    return extraMs
  }
  t.deepEqual(
    [extraAfter(100, 100), extraAfter(100, 5_000), extraAfter(300, 300), extraAfter(900, 900)],
    [0, 0, 198, 250],
  )
  t.is(extraAfter(900, 900, ...Array<number>(30).fill(100)), 0)
})

test('slices that always want more time become short again when the other work has ended', t => {
  const { clock, scheduler, add } = bench()
  add({ tickMs: 10, isBusy: () => true })
  for (const otherMs of [900, 900, 900, 10, 10, 10]) {
    clock.nowMs += otherMs
    while (scheduler.mayExtend(1)) clock.nowMs++
    clock.advance(0)
  }
  t.false(scheduler.mayExtend(10))
})
