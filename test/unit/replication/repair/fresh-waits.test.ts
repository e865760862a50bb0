import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import sinon from 'sinon'
import { FreshWaits } from '../../../../lib/replication/repair/fresh-waits.js'
import { ManualFreshness } from '../../../helpers/manual-freshness.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

function stalled(stallFenceTimeoutMs: number) {
  const freshness = new ManualFreshness()
  const clock = new VirtualClock()
  freshness.stall()
  return { freshness, clock, waits: new FreshWaits(freshness, clock, { stallFenceTimeoutMs }) }
}

for (const [timeoutMs, expectedMs] of [
  [5_000, 5_000],
  [0, 1_000],
] as const) {
  test(`with a stallFenceTimeoutMs of ${timeoutMs}, a wait ends after ${expectedMs} ms`, async t => {
    const { clock, waits } = stalled(timeoutMs)
    const ended = sinon.spy()
    void waits.wait().then(ended)
    clock.advance(expectedMs - 1)
    await turn()
    t.false(ended.called)
    clock.advance(1)
    await turn()
    t.true(ended.called)
  })
}

test('waits that have timed out leave nothing with the copy, and the others end when it has caught up', async t => {
  const { freshness, clock, waits } = stalled(5_000)
  const asked = sinon.spy(freshness, 'whenFresh')
  for (let round = 0; round < 10; round++) {
    const wait = waits.wait()
    clock.advance(5_000)
    await wait
  }
  const last = Promise.all([waits.wait(), waits.wait()])
  t.is(asked.callCount, 1)
  freshness.catchUp()
  await last
})
