import test from 'ava'
import Keyv from 'keyv'
import sinon from 'sinon'
import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'
import { StateGroup } from '../../helpers/state-group.js'

for (const setUp of [...EMBEDDED.filter(({ isDurable }) => !isDurable), EXTERNAL[0]!]) {
  test(`${setUp.name}: beforeLeave can use everything, and its writes are handed over`, async t => {
    const group = await setUp.start(t)
    const [a, b] = group.web
    const heard: unknown[] = []
    const [ofA, ofB] = [a, b].map(cluster => ({
      cache: new KeyvTribeline({ cluster }),
      limiter: new RateLimitStore({ cluster, exact: true, window: 'first-hit' }),
      bus: cluster.pubsub('jobs'),
      rpc: cluster.channel.rpc('jobs', () => cluster.name),
    }))
    ofB!.bus.subscribe('done', message => void heard.push(message))
    await group.elapse(1_000)
    const beforeLeave = async (): Promise<void> => {
      await group.sleep(12_000)
      heard.push(await ofA!.rpc.callOwner('key', 1), (await ofA!.limiter.increment('ann')).totalHits)
      a.sessions.create({ id: 'of-the-job' })
      void ofA!.cache.set('report', 'new')
      ofA!.bus.publish('done', 'report')
    }
    t.like(await group.settled(a.drain({ graceMs: 0, beforeLeave, beforeLeaveTimeoutMs: 20_000 })), { undelivered: 0 })
    await group.settled(b.sessions.load?.('of-the-job'))
    t.deepEqual(
      [heard, await ofB!.cache.get('report'), b.sessions.find('of-the-job')?.id],
      [['b', 1, 'report'], 'new', 'of-the-job'],
    )
  })
}

test.serial(
  'a beforeLeave that fails or hangs gives a warning, and the member hands over in the usual time',
  async t => {
    const warn = sinon.stub(process, 'emitWarning')
    t.teardown(() => warn.restore())
    for (const [work, requestsMs, reason] of [
      [() => JSON.parse('{'), 0, 'SyntaxError'],
      [() => new Promise(() => {}), 10_000, 'not finished within 10000 ms'],
    ] as const) {
      const group = new StateGroup({ open: cluster => cluster.map('results') })
      const [a, b] = await group.inOrder('a', 'b')
      const beforeLeave = (): unknown => [a.map('results').set('job', 1), work()][1]
      t.like(await group.within(16_000, a.drain({ beforeLeave })), { requestsMs, aborted: false })
      t.true(warn.calledWithMatch(sinon.match(reason), { code: 'TRIBELINE_BEFORE_LEAVE_FAILED' }))
      t.deepEqual([a.state, b.map('results').get('job'), process.exitCode], ['left', 1, undefined])
    }
  },
)

test('beforeLeave runs once, even if another drain has begun or ended before', async t => {
  for (const [afterMs, state] of [
    [1_000, 'draining'],
    [10_000, 'left'],
  ] as const) {
    const group = new StateGroup()
    const [a] = await group.inOrder('a', 'b')
    const states: string[] = []
    const beforeLeave = () => sleep(group.member('b').runtime.clock, 500).then(() => states.push(a.state))
    void a.drain()
    await group.run(afterMs)
    await group.within(6_000, Promise.all([a.drain({ beforeLeave }), a.drain({ beforeLeave })]))
    t.deepEqual(states, [state])
  }
})

test.serial('stores warn of a write after their member has left, although their libraries hide the error', async t => {
  const group = new StateGroup()
  const [cluster] = await group.inOrder('a')
  const cacheOf = (name: string) => new Keyv({ store: new KeyvTribeline({ cluster, name }) })
  const [set, deleted, cleared] = [cacheOf('late-set'), cacheOf('late-delete'), cacheOf('late-clear')]
  const [refunded, reset] = ['late-refund', 'late-reset'].map(prefix => new RateLimitStore({ cluster, prefix }))
  await group.run(1_000)
  await group.within(5_000, cluster.leave())
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  await Promise.all([
    set.set('a', 1),
    deleted.delete('a'),
    cleared.clear(),
    refunded!.decrement('a'),
    reset!.resetKey('a'),
  ])
  for (const call of ['set', 'delete', 'clear', 'refund', 'reset'])
    t.true(warn.calledWithMatch(sinon.match(`late-${call}`), { code: 'TRIBELINE_WRITE_AFTER_LEAVE' }), call)
})

test("a drain does not wait for another member's clear", async t => {
  const group = new StateGroup({ open: cluster => cluster.map('cache') })
  const [a, b] = await group.inOrder('a', 'b')
  const [ofA, ofB] = [a.map('cache').stored, b.map('cache').stored]
  // The pace of a clear is in bytes, so long keys stand for many.
  for (let n = 0; n < 3_000; n++) a.map('cache').set(String(n).padEnd(2_000), n)
  await group.runUntil(() => ofB.size === 3_000, { within: 60_000 })
  ofA.clear()
  ofB.followClear()
  const { undelivered, handOverMs } = await group.within(10_000, b.drain({ graceMs: 0 }))
  t.deepEqual([undelivered, ofA.table.isClearing], [0, true], `${handOverMs} ms`)
})
