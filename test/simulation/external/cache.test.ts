import test from 'ava'
import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'
import { LEASE_MS, MemoryDatabase, TRUST_MS } from './memory-database.js'

const NAMES = ['a', 'b', 'c']
const SEEDS = 4
const RUN_MS = 20_000

/** What is confirmed of one session, and when. */
interface Known {
  readonly id: string
  readonly writes: Map<string, number>
  endedAtMs?: number
  isEnding?: boolean
}

/**
 * Visitors read, write and log out on three members with small caches. Notices are lost, responses are slow, members are cut off, and
 * a standby takes over. Resolves to the broken promises, and to how often they were checked.
 */
async function run(seed: number, hasLease: boolean): Promise<{ faults: string[]; checks: number }> {
  const sim: SimCluster<Cluster> = new SimCluster({
    seed,
    launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: { home: database.home(name, 4) } }),
  })
  const random = sim.sim.random.fork('database')
  const below = (limit: number): number => random.uint32() % limit
  const nowMs = (): number => sim.sim.now
  const delayMs = (): number => (below(20) === 0 ? below(300) : 1)
  const database = new MemoryDatabase({ nowMs, delayMs, losesNotice: () => below(3) === 0, hasLease })
  const members = await sim.started(...NAMES)
  const { clock } = sim.member('a').runtime
  const [faults, endMs] = [[] as string[], nowMs() + RUN_MS]
  const sessions: Known[] = []
  let [checks, writes, lostUntilMs] = [0, 0, 0]

  async function request({ name, sessions: all }: Cluster): Promise<void> {
    const known = sessions.at(-1 - below(6))
    if (known === undefined || below(150) === 0) {
      const session = all.create({ deferred: true }).set('first', 1)
      if ((await all.commit(session))?.outcome === 'met') sessions.push({ id: session.id, writes: new Map() })
      return
    }
    const startMs = nowMs()
    await all.load?.(known.id)
    const state = all.find(known.id)
    const isDue = (atMs: number, afterMs: number): boolean => atMs > lostUntilMs && atMs + afterMs < startMs
    checks++
    if (state && isDue(known.endedAtMs ?? 0, hasLease ? 0 : TRUST_MS))
      faults.push(`${name} shows a logout at ${startMs}`)
    for (const [attribute, atMs] of state ? known.writes : [])
      if (isDue(atMs, hasLease ? LEASE_MS : TRUST_MS) && !known.isEnding && state?.get(attribute) !== true)
        faults.push(`${name} lacks ${attribute} at ${startMs}`)
    const sentMs = nowMs()
    if (state && below(200) === 0) {
      known.isEnding = true
      if ((await state.invalidate())?.outcome === 'met' && sentMs > lostUntilMs) known.endedAtMs ??= nowMs()
    } else if (state && below(15) === 0) {
      const attribute = `w${writes++}`
      const receipt = await all.commit(state.set(attribute, true))
      if (receipt?.outcome === 'met' && sentMs > lostUntilMs) known.writes.set(attribute, nowMs())
    }
  }

  async function hinder(): Promise<void> {
    for (; nowMs() < endMs; await sleep(clock, 3_000)) {
      const [name = '', ms] = [NAMES[below(3)], below(1_500)]
      if (below(5) > 0) database.cutOff.add(name)
      else database.replicate()
      await sleep(clock, ms)
      if (database.cutOff.delete(name)) continue
      database.failOver()
      lostUntilMs = nowMs()
    }
  }

  void hinder()
  for (const member of [...members, ...members]) {
    void (async () => {
      for (; nowMs() < endMs; await sleep(clock, below(40)))
        await request(member).catch(error => error.code === 'SESSION_UNAVAILABLE' || faults.push(String(error)))
    })()
  }
  await sim.run(RUN_MS + 5_000)
  return { faults, checks }
}

for (const [how, hasLease] of [
  ['sends notices and loses some', false],
  ['is asked for its notices', true],
] as const) {
  test(`if a database ${how}, logouts and writes reach all members in the promised time`, async t => {
    for (const seed of seeds(SEEDS)) {
      const { faults, checks } = await run(seed, hasLease)
      t.deepEqual(faults.slice(0, 3), [], `seed ${seed}`)
      t.true(checks > 1_000)
    }
  })
}
