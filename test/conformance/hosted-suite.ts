import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { AdminService, metricsText } from '../../lib/admin/index.js'
import type { Cluster, ClusterOptions } from '../../lib/index.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import type { Gate } from '../helpers/gate.js'
import { jumpingRuntime } from '../helpers/jumping-runtime.js'
import { until } from '../helpers/loopback-cluster.js'
import { begin, change, look, open } from '../postgres/postgres-group.js'

/** A database for one test. */
export interface Hosted {
  readonly gate: Gate
  /** A member behind the gate. `timeoutMs` is set on its client. */
  member(options: ClusterOptions, timeoutMs?: number): Promise<Cluster>
  /** A member that does not use the gate. */
  direct(options: ClusterOptions): Promise<Cluster>
  /** Resolves when the database has stopped responding, for so long. */
  pause(ms: number): Promise<unknown>
}

const ALONE = { mode: 'standalone' } as const
const FASTER = 5
const faster = (): ClusterOptions => ({ ...ALONE, runtime: fasterRuntime(FASTER), sessions: { ackTimeoutMs: 60_000 } })

/** Calls `slowDown`, and then checks a read of a copy, a first read, a write, a login and a forced logout. */
export async function servesAll(
  t: ExecutionContext,
  a: Cluster,
  other: Cluster,
  slowDown: () => unknown,
): Promise<void> {
  const [cached, changed, unknown] = await Promise.all([begin(a, { n: 1 }), begin(a, { n: 0 }), begin(other, { n: 2 })])
  await other.users.login(other.sessions.create({ deferred: true }), 'bob')
  await slowDown()
  const results = await Promise.all([
    delay(200).then(() => look(a, cached)),
    look(a, unknown),
    change(a, changed, 3),
    // This one comes when the database is already known to be late.
    delay(1_500).then(async () => (await a.users.login(a.sessions.create({ deferred: true }), 'ann'))?.outcome),
    a.users.endAll('bob').then(({ outcome }) => outcome),
    delay(2_000).then(() => a.stats().database?.problem),
  ])
  t.deepEqual(results, [1, 2, 'met', 'met', 'met', undefined])
}

/** Slow databases, frozen processes and idle servers. These tests mostly wait, so they run side by side. */
export function hostedSuite(start: (t: ExecutionContext) => Promise<Hosted>): void {
  for (const [what, pauseMs, options, timeoutMs] of [
    ['by default', 3_000, ALONE, undefined],
    ['with a timeout of the client', 6_500, ALONE, 20_000],
    ['with ackTimeoutMs', 6_500, { ...ALONE, sessions: { ackTimeoutMs: 20_000 } }, undefined],
  ] as const) {
    test(`a pause of ${pauseMs} ms fails no request ${what}`, async t => {
      const { member, direct, pause } = await start(t)
      await servesAll(t, await member(options, timeoutMs), await direct(ALONE), () => pause(pauseMs))
    })
  }

  test('a shorter ackTimeoutMs of the cluster or of one write ends the wait', async t => {
    const { member, pause } = await start(t)
    const [a, b] = [await member(ALONE), await member({ ...ALONE, sessions: { ackTimeoutMs: 100 } })]
    await pause(3_000)
    const session = a.sessions.create({ deferred: true }).set('n', 1)
    await t.throwsAsync(async () => a.sessions.commit(session, { ackTimeoutMs: 100 }), { code: 'SESSION_UNAVAILABLE' })
    await t.throwsAsync(begin(b, { n: 1 }), { code: 'SESSION_UNAVAILABLE' })
  })

  test('a round trip of 300 ms fails no request, from the start on', async t => {
    const { gate, member, direct } = await start(t)
    gate.delayMs = 150
    await servesAll(t, await member(ALONE), await direct(ALONE), () => {})
  })

  test('a request waits for a session that a slow member is still writing', async t => {
    const { gate, member, direct } = await start(t)
    const [slow, other] = await Promise.all([member({}), direct({})])
    await until(() => other.members.length === 1)
    gate.delayMs = 600
    const session = slow.sessions.create({ deferred: true }).set('n', 1)
    const written = slow.sessions.commit(session)
    t.is(await other.sessions.load?.(session.id, [session.writeToken!]), 'current')
    t.like(await written, { outcome: 'met' })
  })

  for (const wasSuspended of [false, true]) {
    test(`the first requests after ${wasSuspended ? 'a suspension' : 'a freeze'} reconnect, and see a logout`, async t => {
      const { gate, member, direct } = await start(t)
      const runtime = jumpingRuntime()
      const [a, other] = [await member({ ...ALONE, runtime }), await direct(ALONE)]
      const [kept, ended] = [await begin(a, { n: 1 }), await begin(a, { n: 2 })]
      gate.swallow()
      await other.users.end(ended)
      runtime.jump(6_000, wasSuspended)
      t.deepEqual(await Promise.all([look(a, ended), change(a, kept, 3)]), [undefined, 'met'])
    })
  }

  test('an idle server closes its connections, is healthy, and misses no logout', async t => {
    const { gate, member, direct } = await start(t)
    const [a, other] = [await member(faster()), await direct(ALONE)]
    const [kept, ended] = [await begin(a, { n: 1 }), await begin(a, { n: 2 })]
    const service = AdminService.of(a)
    await until(() => gate.connections === 0)
    const [sent] = gate.bytes
    await other.users.end(ended)
    t.like(await service.report(), { problems: [] })
    t.regex((await metricsText(service)).text, /^tribeline_database_up\S* 1$/m)
    // Longer than the period of each probe.
    await delay(6_000 / FASTER)
    t.deepEqual([gate.connections, gate.bytes[0]], [0, sent])
    t.deepEqual(await Promise.all([look(a, ended), change(a, kept, 3)]), [undefined, 'met'])
    await until(() => a.stats().database?.isTracked === true)
  })

  test('a signal keeps the server connected until its session ends', async t => {
    const { gate, member, direct } = await start(t)
    const [a, other] = [await member(faster()), await direct(ALONE)]
    const { id, signal } = (await open(a, await begin(a, { n: 1 })))!
    await delay(17_000 / FASTER)
    await other.users.end(id)
    await t.notThrowsAsync(until(() => signal.aborted, 2_000))
    await until(() => gate.connections === 0)
  })

  test('without requests, a server reports an outage until it is over, and then closes its connections', async t => {
    const { gate, member } = await start(t)
    const a = await member(faster())
    gate.shut()
    // After a slow start the member may be idle already, and would not notice the outage.
    t.is(await look(a, 'any'), 'SESSION_UNAVAILABLE')
    await delay(17_000 / FASTER)
    await t.notThrowsAsync(until(() => a.stats().database?.problem !== undefined))
    gate.open()
    await until(() => a.stats().database?.problem === undefined && gate.connections === 0)
  })
}
