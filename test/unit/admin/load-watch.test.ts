import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { History } from '../../../lib/admin/history.js'
import { LoadWatch } from '../../../lib/admin/load-watch.js'
import { VirtualClock } from '../../helpers/virtual-clock.js'

test('the load is measured while somebody asks, and not any more two and a half minutes later', async t => {
  const clock = new VirtualClock()
  let writes = 0
  let looks = 0
  const watch = new LoadWatch(clock, () => {
    looks++
    return writes
  })
  clock.advance(60_000)
  t.is(looks, 0)
  const first = watch.read()
  for (let second = 0; second < 6; second++) {
    writes += 50
    clock.advance(1_000)
  }
  t.true((await first).load.rssBytes > 0)
  t.is((await watch.read()).writesPerSecond, 50)
  clock.advance(200_000)
  const before = looks
  clock.advance(200_000)
  t.is(looks, before)
  const waiting = watch.read()
  watch.stop()
  t.is((await waiting).writesPerSecond, 0)
})

test('a blocked event loop counts as a delay, but not for a simulated member', async t => {
  const clock = new VirtualClock()
  const watches = [false, true].map(isSimulated => new LoadWatch(clock, () => 0, isSimulated))
  const reads = Promise.all(watches.map(watch => watch.read()))
  // Node samples every 20 ms, so one sample comes before the block and one after it.
  await delay(30)
  await delay(30)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
  await delay(30)
  clock.advance(1_000)
  t.deepEqual(
    (await reads).map(({ load }) => load.delayMs > 50),
    [true, false],
  )
  for (const watch of watches) watch.stop()
})

test('the history keeps the last hour, and shows no writes for the time of a stall', t => {
  const clock = new VirtualClock()
  const now = { sessions: 0, share: 1, writes: 0 }
  const history = new History(
    clock,
    () => clock.wall(),
    () => ({ ...now }),
  )
  now.sessions = 3
  now.writes = 7
  clock.advance(10_000)
  // A process that stalls runs its timers late.
  clock.nowMs += 30_000
  now.writes = 9
  clock.advance(0)
  t.deepEqual(history.get(), {
    everyMs: 10_000,
    lastMs: clock.wall(),
    sessions: [3, 3, 3, 3],
    shares: [1, 1, 1, 1],
    writes: [7, 0, 0, 2],
  })
  clock.advance(2 * 3_600_000)
  t.is(history.get().sessions.length, 360)
  history.stop()
  const { lastMs } = history.get()
  clock.advance(60_000)
  t.is(history.get().lastMs, lastMs)
})
