// A simulated group that is large enough for the ring, and members of a release from before the ring that come and go.
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { SimulatedGroup } from '../../bench/scale/simulated-group.js'
import type { Cluster, createCluster, SendReceipt } from '../../lib/index.js'
import { SEED } from '../helpers/seed.js'
import { buildOld, NoHistoryError } from './old-build.js'

const OLD_COMMIT = 'd4ce9e4'
const SIZE = 20
/** `dropTime`, the verification, `suspicionMs`, and two ticks. */
const SILENCE_MS = 3_000 + 1_000 + 1_500 + 400

/** Sessions that pass from member to member, and what every member must know of them. */
class Visitors {
  readonly #group: SimulatedGroup
  /** The last confirmed count of each session. Undefined: its logout was confirmed. */
  readonly #counts = new Map<string, number | undefined>()

  constructor(group: SimulatedGroup) {
    this.#group = group
  }

  /** Each member begins two sessions, the next one changes one, and ends the other. Then each session is read on some members. */
  async visit(): Promise<void> {
    const { nodes, sim } = this.#group
    const send = { ack: 'applied', copies: 1 } as const
    await this.#each(nodes, async ({ sessions }, at) => {
      const next = nodes[(at + 1) % nodes.length] as Cluster
      for (const count of [2, undefined]) {
        const begun = sessions.create({ deferred: true, attributes: [['count', 1]] })
        await confirmed(sessions.commit(begun, send))
        await next.sessions.whenCaughtUp(begun.writeToken as string, 1_000)
        await next.sessions.load?.(begun.id, [begun.writeToken as string])
        const found = next.sessions.find(begun.id)
        assert.ok(found, `${next.name} lacks a new session`)
        await confirmed(
          count ? next.sessions.commit(found.set('count', count), send) : next.sessions.invalidate(found, send),
        )
        this.#counts.set(begun.id, count)
      }
    })
    await sim.run(100)
    const reads = [...this.#counts].flatMap(([id, count], at) =>
      nodes.filter((_, index) => index % 4 === at % 4).map(node => ({ node, id, count })),
    )
    await this.#each(reads, async ({ node: { name, sessions }, id, count }) => {
      // While one of its owners is out of reach, an id that nobody knows gets 503.
      await sessions.load?.(id)?.catch(error => assert.equal(count, undefined, error))
      assert.equal(sessions.find(id)?.get('count'), count, `a session on ${name}`)
    })
  }

  async #each<T>(items: readonly T[], run: (item: T, at: number) => Promise<void>): Promise<void> {
    const { sim } = this.#group
    let isDone = false
    const all = Promise.all(items.map(run)).finally(() => (isDone = true))
    await Promise.all([all, sim.runUntil(() => isDone, { within: 10_000, what: 'the visits end' })])
  }
}

async function confirmed(receipt: Promise<SendReceipt> | undefined): Promise<void> {
  assert.equal((await receipt)?.outcome, 'met')
}

async function simulate(group: SimulatedGroup, createOld: typeof createCluster): Promise<void> {
  const { sim, names } = group
  const running = (): string[] => sim.members.map(({ name }) => name)
  const visitors = new Visitors(group)
  /** After the change, all must see the right members in time, and must have removed no other one. */
  const step = async (gone: readonly string[], withinMs: number, change: () => unknown): Promise<void> => {
    const removals = group.removals()
    await change()
    const tookMs = await group.see(running())
    assert.ok(tookMs <= withinMs, `the members were known after ${tookMs} ms`)
    await group.settle()
    await visitors.visit()
    assert.deepEqual(
      removals.filter(([, whom]) => !gone.includes(whom)),
      [],
    )
    const hasOld = running().some(name => group.builds.has(name))
    for (const { name, channel } of group.nodes)
      if (!group.builds.has(name)) assert.equal(channel.stats()['isOnRing'], !hasOld, `the ring of ${name}`)
  }
  const restart = (name: string, build?: typeof createCluster): Promise<void> =>
    step([name], 5_000, async () => {
      if (sim.member(name).state !== 'dead') sim.crash(name)
      if (build === undefined) group.builds.delete(name)
      else group.builds.set(name, build)
      await sim.started(name)
    })

  const idleMessages = async (): Promise<number> => {
    await group.settle()
    return (await group.idle()).messages
  }

  const [first, second, third, fourth] = names.slice(-4) as [string, string, string, string]
  await step([], 0, () => group.start())
  const before = await idleMessages()
  for (const name of [first, second, third]) await restart(name, createOld)
  await step([first], 20, () => sim.crash(first))
  await step([fourth], SILENCE_MS, () => sim.crash(fourth, { powerLoss: true }))
  await restart(second)
  // The ring begins again at the moment at which the last old member is removed.
  await step([third], SILENCE_MS, () => sim.crash(third, { powerLoss: true }))
  await restart(first)
  await restart(third)
  await restart(fourth)
  const after = await idleMessages()
  assert.ok(after <= 1.1 * before, `${after} idle messages a second, and ${before} before the old members came`)
}

const { values } = parseArgs({ options: { seeds: { type: 'string', default: '1' } } })
try {
  const old = (await import(`${await buildOld(OLD_COMMIT)}/lib/index.js`)) as { createCluster: typeof createCluster }
  for (let seed = SEED; seed < SEED + Number(values.seeds); seed++) {
    for (const [at, manager] of (['delta', 'backup'] as const).entries()) {
      const service = (seed + at) % 2 === 0 ? 'multicast' : 'static'
      console.log(`seed ${seed}, ${manager}, ${service}`)
      const group = new SimulatedGroup(SIZE, { sessions: { manager }, membership: { service } }, seed)
      await simulate(group, old.createCluster)
    }
  }
} catch (error) {
  if (!(error instanceof NoHistoryError)) throw error
  console.log(`SKIP ${error.message}`)
}
