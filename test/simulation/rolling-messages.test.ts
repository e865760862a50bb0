import test from 'ava'
import type { Cluster, RpcChannel } from '../../lib/index.js'
import { seeds } from '../helpers/seed.js'
import { StateGroup } from '../helpers/state-group.js'

for (const seed of seeds(3)) {
  test(`a rolling restart fails no broadcast and no request to all, seed ${seed}`, async t => {
    const failures: unknown[] = []
    const senders = new Map<Cluster, RpcChannel>()
    const open = (cluster: Cluster): void => {
      cluster.channel.on('message', () => {}).on('dropped', message => failures.push(message))
      senders.set(
        cluster,
        cluster.channel.rpc('name', () => cluster.name),
      )
    }
    const group = new StateGroup({ seed, open })
    const old = await group.inOrder('a', 'b', 'c')
    for (let count = 0; count < 200; count++) old[0].sessions.create({ attributes: [['text', 'x'.repeat(500)]] })
    const results: Promise<unknown>[] = []
    const sendUntil = async (isDone: () => boolean): Promise<void> => {
      while (!isDone() && results.length < 100_000) {
        for (const [{ channel }, rpc] of senders)
          results.push(
            channel.send(1, { ack: 'applied' }).then(receipt => receipt.outcome === 'met' || failures.push(receipt)),
            rpc.request(1).then(result => (result.complete && result.missing.length === 0) || failures.push(result)),
          )
        await group.run(2)
      }
      t.true(isDone())
    }
    for (const member of old) {
      senders.delete(member)
      void member.drain({ graceMs: 20 })
      await sendUntil(() => member.state === 'left')
      void group.start(`${member.name}2`)
      await sendUntil(() => senders.size === 3)
    }
    await group.within(5_000, Promise.all(results))
    t.deepEqual(failures.slice(0, 3), [])
  })
}

async function busyMember() {
  const group = new StateGroup({ open: cluster => cluster.map('seats') })
  const [a, b, c] = await group.inOrder('a', 'b', 'c')
  const waiting: (() => void)[] = []
  b.channel.rpc('book', async () => {
    await new Promise<void>(resolve => waiting.push(resolve))
    b.map('seats').set('7', 'taken')
    return 'booked'
  })
  c.channel.rpc('book', () => 'full')
  const rpc = a.channel.rpc('book')
  const call = (): Promise<unknown> => rpc.call(b.channel.local, 7, { timeoutMs: 60_000 }).catch(error => error)
  const running = call()
  await group.runUntil(() => waiting.length === 1, { within: 1_000 })
  return { group, a, b, rpc, call, running, finish: waiting[0]! }
}

test('a drain waits for a running RPC handler, and refuses new requests meanwhile', async t => {
  const { group, a, b, rpc, call, running, finish } = await busyMember()
  const drained = b.drain({ graceMs: 0 })
  await group.run(2_000)
  t.like(await group.within(100, call()), { reason: 'rejected', mayHaveRun: false })
  t.like(await group.within(100, rpc.request(8)), { complete: true, replies: [{ value: 'full' }] })
  finish()
  t.is(await group.within(100, running), 'booked')
  t.true((await group.within(2_000, drained)).requestsMs >= 2_000)
  t.is(a.map('seats').get('7'), 'taken')
})

for (const limit of ['requestTimeoutMs', 'signal'] as const) {
  test(`${limit} ends the wait of a drain for an RPC handler`, async t => {
    const { group, b, running } = await busyMember()
    const abort = new AbortController()
    const drained = b.drain({ graceMs: 0, [limit]: limit === 'signal' ? abort.signal : 500 })
    await group.run(500)
    abort.abort()
    t.true(Math.abs((await group.within(2_000, drained)).requestsMs - 500) < 50)
    t.like(await group.within(100, running), { reason: 'disappeared', mayHaveRun: true })
  })
}
