import test from 'ava'
import { outcomesOf } from '../../../lib/http/requests/request-outcomes.js'
import { SessionGate } from '../../../lib/http/requests/session-gate.js'
import { SessionHttpStats } from '../../../lib/http/requests/session-http-stats.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/index.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import type { ChannelFaults } from '../../helpers/fault-interceptor.js'
import { faultInterceptor } from '../../helpers/fault-interceptor.js'
import { gateRequest } from '../../helpers/gate-request.js'
import { seeds } from '../../helpers/seed.js'
import { settled } from '../../simulation/counters.js'

const NAMES = ['a', 'b', 'c']
const STEPS = 60
const secret = 'keep it to yourself'

interface Node {
  readonly cluster: Cluster
  readonly gate: SessionGate<undefined>
}

/** What became of a client's step. */
interface Step {
  readonly stale: boolean
  /** The counter it read. */
  readonly n: number
}

const REFUSED: Step = { stale: true, n: Number.NaN }
const BRIEFLY = { catchUpMs: 250 }

/** Members whose messages get lost and late, with a client that goes from one to another with every request. */
class Tour {
  readonly stats = new SessionHttpStats()
  readonly sim: SimCluster<Node>
  readonly #cookies = new Map<string, string>()

  constructor(seed: number, faults: ChannelFaults, waits: { catchUpMs?: number } = {}) {
    const random = new SimRandom(`faults ${seed}`)
    this.sim = new SimCluster<Node>({
      seed,
      launch: async ({ name, runtime }) => {
        const interceptors = [faultInterceptor(faults, random)]
        const cluster = await createCluster({ name, runtime, interceptors, sessions: { ack: 'none' } })
        return { cluster, gate: new SessionGate<undefined>({ cluster, secret, stats: this.stats, ...waits }) }
      },
    })
  }

  /** One request that reads the counter and, if it may, adds one. */
  async visit(name: string, mayWrite: (step: Step) => boolean): Promise<Step> {
    const { cluster, gate } = this.sim.node(name)
    const header = [...this.#cookies].map(([key, value]) => `${key}=${value}`).join('; ')
    const wait = gate.admit(gateRequest(header))
    const admission = wait instanceof Promise ? await settled(this.sim, wait) : wait
    if (admission.kind !== 'proceed') return REFUSED
    const known = admission.unseen
    const session = gate.find(gate.read(header), undefined, undefined) ?? gate.create(undefined, undefined)
    const step = { stale: known.lacking.length > 0, n: session.get<number>('n') ?? 0 }
    if (mayWrite(step)) {
      session.set('n', step.n + 1)
      cluster.sessions.commit(session)
      this.#cookies.set('tribeline.sid', /=([^;]*)/.exec(gate.cookie.issue(session.id, false))?.[1] as string)
    }
    const written = session.writeToken === undefined ? [] : [session.writeToken]
    for (const { name: cookie, value } of gate.readYourWrites?.after(
      gate.readYourWrites.cookie.read(header),
      known,
      written,
    ) ?? []) {
      if (value === '') this.#cookies.delete(cookie)
      else this.#cookies.set(cookie, value)
    }
    return step
  }
}

test('lost and late messages: a client reads all that it has written, or is refused', async t => {
  let waits = 0
  for (const seed of seeds(12)) {
    const tour = new Tour(seed, { drop: 0.3, duplicate: 0.1, delay: 0.4, fullQueue: 0, delayMaxMs: 600 })
    await tour.sim.started(...NAMES)
    const random = new SimRandom(`client ${seed}`)
    let written = 0
    for (let step = 0; step < STEPS; step++) {
      const visit = await tour.visit(NAMES[random.between(0, NAMES.length - 1)] as string, () => true)
      if (visit !== REFUSED) t.deepEqual(visit, { stale: false, n: written++ }, `seed ${seed}, step ${step}`)
      await tour.sim.run(random.between(0, 20))
    }
    t.true(written > STEPS / 2, `seed ${seed}: ${written} writes`)
    waits += tour.stats.waits
  }
  t.true(waits > (100 * seeds(12).length) / 12, `${waits} waits`)
})

test('with catchUpMs, who reads less than was written is told so', async t => {
  let waits = 0
  let stale = 0
  for (const seed of seeds(12)) {
    const tour = new Tour(seed, { drop: 0.3, duplicate: 0.1, delay: 0.4, fullQueue: 0, delayMaxMs: 600 }, BRIEFLY)
    await tour.sim.started(...NAMES)
    const random = new SimRandom(`client ${seed}`)
    let written = 0
    for (let step = 0; step < STEPS; step++) {
      const name = NAMES[random.between(0, NAMES.length - 1)] as string
      const writes = random.chance(0.6)
      const visit = await tour.visit(name, ({ stale }) => writes && !stale)
      if (!visit.stale) {
        t.is(visit.n, written, `seed ${seed}, step ${step}, ${name}`)
        if (writes) written++
      }
      await tour.sim.run(random.between(0, 20))
    }
    waits += tour.stats.waits
    stale += tour.stats.stale
    const counted = NAMES.reduce((sum, name) => sum + outcomesOf(tour.sim.node(name).cluster.sessions).stale, 0)
    t.is(counted, tour.stats.stale)
    t.is(tour.stats.refusedTokens, 0)
  }
  const share = seeds(12).length / 12
  t.true(waits > 100 * share && stale > 10 * share, `${waits} waits, ${stale} stale`)
})

test('stale requests that write all the same: what they lacked is still asked for, and nothing lacks in the end', async t => {
  for (const seed of seeds(6)) {
    const faults: ChannelFaults = { drop: 0.5, duplicate: 0, delay: 0.4, fullQueue: 0, delayMaxMs: 600 }
    const tour = new Tour(seed, faults, BRIEFLY)
    await tour.sim.started(...NAMES)
    const random = new SimRandom(`client ${seed}`)
    for (let step = 0; step < STEPS; step++) {
      await tour.visit(NAMES[random.between(0, NAMES.length - 1)] as string, () => true)
    }
    Object.assign(faults, { drop: 0, delay: 0 })
    await tour.sim.run(10_000)
    const last = await tour.visit('a', ({ stale }) => !stale)
    t.false(last.stale, `seed ${seed}`)
    for (const name of NAMES) t.deepEqual(await tour.visit(name, () => false), { stale: false, n: last.n + 1 }, name)
  }
})

test('the only writer of a write is gone: refused until its host is back, then told once, and nobody waits for it again', async t => {
  for (const seed of seeds(6)) {
    const faults: ChannelFaults = { drop: 0, duplicate: 0, delay: 0, fullQueue: 0 }
    const tour = new Tour(seed, faults)
    await tour.sim.started(...NAMES)
    await tour.visit('a', () => true)
    t.deepEqual(await tour.visit('b', () => false), { stale: false, n: 1 })
    tour.sim.partition(['a'], ['b', 'c'])
    t.deepEqual(await tour.visit('a', () => true), { stale: false, n: 1 })
    tour.sim.crash('a', { powerLoss: true })
    tour.sim.heal()
    await tour.sim.runUntil(() => tour.sim.node('b').cluster.members.length === 1, { within: 60_000 })
    t.is(await tour.visit('b', () => false), REFUSED)
    await tour.sim.started('a')
    t.deepEqual(await tour.visit('b', () => false), { stale: true, n: 1 })
    t.is(outcomesOf(tour.sim.node('b').cluster.sessions).stale, 1)
    const { waits } = tour.stats
    for (const name of ['c', 'b', 'c']) t.deepEqual(await tour.visit(name, () => false), { stale: false, n: 1 })
    t.is(tour.stats.waits, waits)
  }
})

test('after a restart of all members, a write of the earlier group counts as no stale session', async t => {
  for (const seed of seeds(3)) {
    const tour = new Tour(seed, { drop: 0, duplicate: 0, delay: 0, fullQueue: 0 })
    await tour.sim.started(...NAMES)
    await tour.visit('a', () => true)
    for (const name of NAMES) tour.sim.crash(name)
    await tour.sim.run(1_000)
    await tour.sim.started(...NAMES)
    t.is((await tour.visit('b', () => false)).n, 0)
    t.is(outcomesOf(tour.sim.node('b').cluster.sessions).stale, 0)
  }
})
