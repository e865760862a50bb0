import test from 'ava'
import { WaitingReplies, type WaitingReply } from '../../../lib/channel/rpc/waiting-replies.js'
import type { RpcError } from '../../../lib/index.js'
import { StateGroup } from '../../helpers/state-group.js'
import { VirtualClock } from '../../helpers/virtual-clock.js'

const never = (): Promise<never> => new Promise(() => {})

/** How many calls have ended in each way. */
async function outcomesOf(
  group: StateGroup,
  withinMs: number,
  calls: Promise<unknown>[],
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const result of await group.within(withinMs, Promise.allSettled(calls))) {
    const { reason, mayHaveRun } =
      result.status === 'rejected' ? (result.reason as RpcError) : ({} as Partial<RpcError>)
    const outcome = reason === undefined ? 'reply' : `${reason} ${mayHaveRun}`
    counts[outcome] = (counts[outcome] ?? 0) + 1
  }
  return counts
}

/** The handler of `server` holds its replies until `release`. Its waiting replies may take 32 MiB. */
async function pages() {
  const group = new StateGroup({ heapMiB: 128 })
  const [server, a, b] = await group.inOrder('server', 'a', 'b')
  const held: (() => void)[] = []
  server.channel.rpc<number, Buffer>('page', async bytes => {
    if (bytes > 0) await new Promise<void>(resolve => held.push(resolve))
    return Buffer.alloc(bytes)
  })
  const dropped: unknown[] = []
  server.channel.on('dropped', message => dropped.push(message))
  const rpcs = { a: a.channel.rpc<number>('page'), b: b.channel.rpc<number>('page') }
  const calls = (from: 'a' | 'b', count: number, bytes: number, timeoutMs = 20_000): Promise<unknown>[] => {
    const all = Array.from({ length: count }, () => rpcs[from].call(server.channel.local, bytes, { timeoutMs }))
    void Promise.allSettled(all)
    return all
  }
  const release = (): void => {
    for (const resolve of held.splice(0)) resolve()
  }
  return { group, server, calls, release, dropped }
}

for (const [count, bytes] of [
  [300, 100_000],
  [12, 3_000_000],
] as const) {
  test(`${count} replies of ${bytes} bytes wait for room, and a drain waits for them`, async t => {
    const { group, server, calls, release, dropped } = await pages()
    const burst = calls('a', count, bytes)
    await group.run(100)
    release()
    void server.drain({ graceMs: 0 })
    t.deepEqual([await outcomesOf(group, 5_000, burst), dropped], [{ reply: count }, []])
  })
}

test('beyond the limit for waiting replies, callers get an error at once', async t => {
  const { group, calls, release } = await pages()
  const burst = calls('a', 600, 100_000)
  await group.run(100)
  release()
  const { reply = 0, ...rest } = await outcomesOf(group, 2_000, burst)
  t.true(reply > 400, String(reply))
  t.deepEqual(rest, { 'error true': 600 - reply })
  await t.throwsAsync(Promise.all(burst), { message: /too many replies were waiting/ })
})

test('a caller whose replies wait is refused until its timeout, and costs the others nothing', async t => {
  const { group, server, calls, release } = await pages()
  const call = (from: 'a' | 'b') => outcomesOf(group, 100, calls(from, 1, 0))
  calls('a', 600, 100_000, 2_000)
  await group.run(100)
  group.pause('a')
  release()
  await group.run(100)
  const burst = calls('b', 200, 100_000)
  await group.run(100)
  release()
  t.deepEqual(await outcomesOf(group, 1_000, burst), { reply: 200 })
  t.deepEqual(await call('b'), { reply: 1 })
  await group.run(2_000)
  const { requestsMs } = await group.within(20_000, server.drain({ graceMs: 0, handOverTimeoutMs: 0 }))
  t.true(requestsMs < 1_100, `no reply waits any more: ${requestsMs}`)
})

for (const [title, count, outcome] of [
  ['answered while its replies wait', 300, 'reply'],
  ['refused while its replies exceed the memory limit', 600, 'rejected false'],
] as const) {
  test(`new requests of a caller are ${title}`, async t => {
    const { group, calls, release } = await pages()
    const burst = calls('a', count, 100_000)
    await group.run(100)
    release()
    t.deepEqual(await outcomesOf(group, 1_000, calls('a', 1, 0)), { [outcome]: 1 })
    await outcomesOf(group, 5_000, burst)
    t.deepEqual(await outcomesOf(group, 100, calls('a', 1, 0)), { reply: 1 })
  })
}

test('a caller that has taken no reply for two seconds is refused until it takes one again', t => {
  const clock = new VirtualClock()
  const replies = new WaitingReplies(clock, Infinity)
  let room = 0
  for (let count = 0; count < 2; count++) {
    const reply: WaitingReply = { to: 'a', bytes: 1, retry: () => room-- > 0 || replies.add(reply), giveUp() {} }
    replies.add(reply)
  }
  const refusesAfter = (ms: number): boolean => {
    clock.advance(ms)
    return replies.refuses('a')
  }
  t.deepEqual([refusesAfter(1_900), refusesAfter(200), replies.refuses('b')], [false, true, false])
  room = 1
  t.deepEqual([refusesAfter(1_900), refusesAfter(200)], [false, true])
})

for (const [how, limitMs] of [
  ['drain', 3_000],
  ['drain', 500],
  ['leave', 2_000],
] as const) {
  test(`a ${how} waits ${limitMs} ms for the member's own calls, and rejects the rest`, async t => {
    const group = new StateGroup()
    const [a, b] = await group.inOrder('a', 'b')
    const { clock } = group.member('b').runtime
    b.channel.rpc<number>('work', ms => new Promise<void>(done => clock.setTimer(ms, done)))
    const rpc = a.channel.rpc('work')
    const calls = Promise.allSettled(
      [limitMs - 100, 9_000].map(ms => rpc.call(b.channel.local, ms, { timeoutMs: 20_000 })),
    )
    await group.within<unknown>(
      limitMs + 300,
      how === 'leave' ? a.leave() : a.drain({ graceMs: 0, requestTimeoutMs: limitMs }),
    )
    t.deepEqual(
      (await calls).map(({ status }) => status),
      ['fulfilled', 'rejected'],
    )
  })
}

test('a stalled member affects only the calls to it', async t => {
  const group = new StateGroup()
  const [a, b, c] = await group.inOrder('a', 'b', 'c')
  for (const { channel } of [b, c]) channel.rpc('work', () => 1)
  const rpc = a.channel.rpc('work')
  group.pause('c')
  const stalled = Array.from({ length: 5_000 }, () => rpc.call(c.channel.local, 1))
  const counted = Promise.allSettled(stalled)
  t.is(await group.within(100, rpc.call(b.channel.local, 1)), 1)
  t.like(await group.within(100, rpc.request(1)), { replies: [{ value: 1 }], missing: [{ reason: 'queue-full' }] })
  await group.within(3_100, counted)
  t.deepEqual(await outcomesOf(group, 1, stalled), { 'timeout true': 4_096, 'queue-full false': 904 })
})

test('handlers that never end lose their places when their callers give up', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  b.channel.rpc('work', isStuck => (isStuck ? never() : 'done'))
  const rpc = a.channel.rpc('work')
  await outcomesOf(
    group,
    3_100,
    Array.from({ length: 4_096 }, () => rpc.call(b.channel.local, true)),
  )
  await group.run(50)
  t.is(await group.within(100, rpc.call(b.channel.local, false)), 'done')
})

for (const how of ['timeout', 'signal', 'another reply', 'close', 'death'] as const) {
  test(`the signal of a handler aborts when its caller gives up, by ${how}`, async t => {
    const group = new StateGroup()
    const [a, b, c] = await group.inOrder('a', 'b', 'c')
    const signals: AbortSignal[] = []
    const wait = (_request: unknown, _from: unknown, { signal }: { signal: AbortSignal }): Promise<never> =>
      new Promise((_, reject) => signals.push(signal) && signal.addEventListener('abort', () => reject(signal.reason)))
    let answer = (_value: unknown): void => {}
    c.channel.rpc('work', () => new Promise(resolve => (answer = resolve)))
    b.channel.rpc('work', wait)
    const [rpc, aborter] = [a.channel.rpc('work', how === 'death' ? undefined : wait), new AbortController()]
    const to = [a, b, c].map(({ channel }) => channel.local.id)
    const result = rpc
      .request(1, { to, mode: 'first', timeoutMs: 1_000, signal: aborter.signal })
      .catch(() => undefined)
    await group.run(500)
    t.deepEqual(new Set(signals.map(({ aborted }) => aborted)), new Set([false]))
    if (how === 'signal') aborter.abort()
    if (how === 'another reply') answer(1)
    if (how === 'close') rpc.close()
    if (how === 'death') group.crash('a')
    await group.run(how === 'timeout' ? 550 : 50)
    t.deepEqual(new Set(signals.map(({ aborted }) => aborted)), new Set([true]))
    if (how === 'timeout') t.deepEqual((await result)?.replies, [])
  })
}

test('the cause of an RpcError has the code and status of what the handler threw', async t => {
  const group = new StateGroup()
  const [a, b] = await group.inOrder('a', 'b')
  const fail = (fields: object): never => {
    throw Object.assign(new Error('no'), fields)
  }
  b.channel.rpc('fail', fail)
  const rpc = a.channel.rpc('fail', fail)
  for (const [fields, expected] of [
    [
      { code: 'GONE', status: 410, password: 'x' },
      { code: 'GONE', status: 410 },
    ],
    [
      { code: 11_000, statusCode: 409 },
      { code: 11_000, status: 409 },
    ],
    [{ code: {}, status: 'bad' }, {}],
  ] as const) {
    for (const { channel } of [a, b]) {
      const error = await t.throwsAsync<RpcError>(group.within(100, rpc.call(channel.local, fields)), {
        code: 'RPC_FAILED',
      })
      t.deepEqual([{ ...(error.cause as Error) }, (error.cause as Error).message], [expected, 'no'])
    }
  }
  t.deepEqual((await group.within(100, rpc.request({ code: 1 }))).replies, [{ member: a.members[0], error: 'no' }])
})
