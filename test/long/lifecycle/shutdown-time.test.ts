import test from 'ava'
import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { SEED } from '../../helpers/seed.js'
import { StateGroup } from '../../helpers/state-group.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

/** Both members have the RPC `sleep`, which takes the given time. */
async function sleepers() {
  const group = new StateGroup({ seed: SEED })
  const [a, b] = await group.inOrder('a', 'b')
  const wait = (name: string, ms: number): Promise<void> => sleep(group.member(name).runtime.clock, ms)
  const [ofA] = [a, b].map(({ channel, name }) => channel.rpc<number, void>('sleep', ms => wait(name, ms)))
  await group.run(1_000)
  const call = (to: typeof a, ms: number): Promise<string> =>
    ofA!.call(to.channel.local, ms, { timeoutMs: 9_000 }).then(
      () => 'answered',
      () => 'cut',
    )
  return { group, a, b, wait, call }
}

for (const target of ['a', 'b'] as const) {
  test(`a timer that keeps calling ${target === 'a' ? 'its own' : 'another'} member prolongs a drain by 2 s`, async t => {
    const { group, wait, call, ...members } = await sleepers()
    const work = async (): Promise<void> => {
      for (; members.a.state !== 'left'; await wait('a', 40)) void call(members[target], 50)
    }
    void work()
    const { requestsMs } = await group.within(20_000, members.a.drain())
    t.true(requestsMs >= 2_000 && requestsMs < 2_200, `${requestsMs} ms`)
  })
}

test('a timer that keeps calling the owner of a key prolongs the drain of the last member by 2 s', async t => {
  const group = new StateGroup({ seed: SEED })
  const [a] = await group.inOrder('a')
  const { clock } = group.member('a').runtime
  const rpc = a.channel.rpc('sleep', () => sleep(clock, 150))
  const work = async (): Promise<void> => {
    for (; a.state !== 'left'; await sleep(clock, 50)) rpc.callOwner('key', null).catch(() => {})
  }
  void work()
  await t.notThrowsAsync(group.within(2_600, a.drain({ graceMs: 0 })))
})

test('a drain waits for a long handler, for a call that begins meanwhile, and briefly for the next calls', async t => {
  const { group, a, b, wait, call } = await sleepers()
  const results: string[] = []
  const [, ofB] = [a, b].map(({ channel }) =>
    channel.rpc('job', async () => {
      await wait('a', 2_500)
      void (async () => {
        for (const ms of [3_000, 900, 900, 900]) results.push(await call(b, ms))
      })()
    }),
  )
  const job = ofB!.call(a.channel.local, null)
  await group.run(50)
  await group.within(20_000, Promise.all([a.drain({ graceMs: 0 }), job]))
  t.deepEqual(results, ['answered', 'answered', 'answered', 'cut'])
})

for (const how of ['leave', 'drain', 'close, then leave'] as const) {
  test(`${how}: the last syncs of many maps run together without blocking, and survive a power loss`, async t => {
    const names = [...'abcdefgh']
    const hosts = new PersistHosts(SEED, cluster =>
      Promise.all(names.map(name => cluster.map(name, { persist: true }).ready)),
    )
    const [member] = await hosts.started('a1')
    const { volume } = hosts.folder()
    const write = (value: number): Promise<unknown> =>
      hosts.done(Promise.all(names.map(name => member!.map(name).setAcked('key', value))))
    await write(1)
    await hosts.sim.run(5_000)
    const calls: string[] = []
    volume.syncMs = 400
    volume.fails = call => void calls.push(call)
    await write(2)
    // The last write misses the sync that is running.
    await hosts.sim.runUntil(() => calls.includes('sync'), { within: 2_000 })
    await write(3)
    if (how === 'close, then leave') for (const name of names) member!.map(name).close()
    const startMs = hosts.sim.sim.now
    await hosts.done<unknown>(how === 'drain' ? member!.drain({ graceMs: 0 }) : member!.leave())
    t.true(hosts.sim.sim.now - startMs < 2_000)
    t.false(calls.includes('syncNow'))
    hosts.losePower()
    const [next] = await hosts.started('a1')
    t.deepEqual(new Set(names.map(name => next!.map(name).get('key'))), new Set([3]))
  })
}

test('leave ends with a warning if the disk hangs', async t => {
  const hosts = new PersistHosts(SEED, cluster => cluster.map('flags', { persist: true }).ready)
  const [member] = await hosts.started('a1')
  hosts.folder().volume.syncMs = 3_600_000
  await hosts.done(member!.map('flags').setAcked('key', 1))
  await hosts.done(member!.leave())
  t.regex(hosts.warnings.join(), /has not synced the journals/)
})

for (const [options, expected] of [
  [{ beforeLeaveTimeoutMs: 60_000 }, 'answered'],
  [{}, 'cut'],
] as const) {
  test(`after a long beforeLeave with ${JSON.stringify(options)}, a running call is ${expected}`, async t => {
    const { group, b, wait, call } = await sleepers()
    void b.drain({ graceMs: 0, beforeLeave: () => wait('b', 9_900), ...options })
    await group.run(9_800)
    t.is(await group.within(10_000, call(b, 6_000)), expected)
  })
}
