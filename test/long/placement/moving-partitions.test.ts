import test from 'ava'
import { SEED, seeds } from '../../helpers/seed.js'
import { answerOf, logIn, startGroup, type Visitor } from '../../simulation/placement/outages.js'
import { holdersOf, type PlacedGroup, placedGroup, settled } from '../../simulation/placement/placed-group.js'

/** Busy members respond this late. */
const network = { quality: { minDelayMs: 75, maxDelayMs: 150 } }

for (const event of ['join', 'drain']) {
  test(`during a ${event}, a member never shows a session whose logout it has confirmed`, async t => {
    for (const seed of seeds(3)) {
      const sim = await startGroup('backup', ['a', 'b', 'c', 'd'], { seed, network })
      const visitors: Visitor[] = []
      for (let batch = 0; batch < 12; batch++) visitors.push(...(await logIn(sim, 'a', `user${batch}`)))
      const replays: string[] = []
      const logOut = async (name: string, visitor: Visitor): Promise<void> => {
        const cluster = sim.node(name)
        await answerOf(cluster, visitor)
        await cluster.sessions.find(visitor.id)!.invalidate()
        replays.push(await answerOf(cluster, visitor))
      }
      void (event === 'join' ? sim.start('e') : sim.node('d').drain())
      for (const [at, visitor] of visitors.entries()) {
        void logOut('abc'[at % 3]!, visitor)
        await sim.run(10)
      }
      await sim.runUntil(() => replays.length === visitors.length, { within: 10_000 })
      t.deepEqual([...new Set(replays)], ['absent'], `seed ${seed}`)
    }
  })
}

for (const writer of ['its own member', 'another owner', 'a member without a copy'] as const) {
  test(`a copy that was about to close and stays has the writes and the logout of ${writer}`, async t => {
    const weight = (name: string): number => (name === 'd' ? 0 : 1)
    const group = await placedGroup(SEED, ['a', 'b', 'c', 'd'], { backupCopies: 2, weight })
    const { id } = group.node('a').sessions.create()
    await group.run(5_000)
    t.is(holdersOf(group, id).length, 3)
    const staying = group.node('a')
    const copy = staying.store.partitions.copies.get(staying.store.partitionOf(id))!
    const { store, sessions } = group.node(
      { 'its own member': 'a', 'another owner': 'b', 'a member without a copy': 'd' }[writer],
    )
    const send = { ack: 'applied', copies: 1 } as const
    // The long text is sent in parts.
    for (const text of ['short', 'long'.repeat(40_000), undefined]) {
      const closing = copy.ask(true)
      await settled(group, store.load(id, []))
      const session = sessions.find(id)!
      const receipt = text === undefined ? session.invalidate(send) : sessions.commit(session.set('text', text), send)
      t.like(await settled(group, receipt), { outcome: 'met' })
      await group.run(10)
      copy.stay(closing)
      t.true(staying.sessions.find(id)?.get('text') === text, text?.slice(0, 5) ?? 'logout')
    }
  })
}

/** Member `a` has a session in a copy that is about to close. */
async function closingCopy(): Promise<{ group: PlacedGroup; id: string; stay(): void; events: string[] }> {
  const group = await placedGroup(SEED, ['a', 'b', 'c'], { backupCopies: 2 })
  const { store, sessions } = group.node('a')
  const { id } = sessions.create()
  await group.run(5_000)
  const copy = store.partitions.copies.get(store.partitionOf(id))!
  const closing = copy.ask(true)
  await settled(group, store.load(id, []))
  const events: string[] = []
  for (const event of ['created', 'idChanged', 'destroyed'] as const) sessions.on(event, () => events.push(event))
  return { group, id, stay: () => copy.stay(closing), events }
}

test('a copy that was about to close and stays has the logout of its own member before any confirmation', async t => {
  const { group, id, stay, events } = await closingCopy()
  const { sessions } = group.node('a')
  void sessions.find(id)!.invalidate({ ack: 'none' })
  stay()
  t.is(sessions.find(id), undefined)
  await group.run(5_000)
  t.deepEqual(events, ['destroyed'])
  t.deepEqual(holdersOf(group, id), [])
})

test("a request cannot rename a session after another member's logout has reached a copy that is about to close", async t => {
  const { group, id, events } = await closingCopy()
  const session = group.node('a').sessions.find(id)!
  await settled(group, group.node('b').sessions.find(id)!.invalidate({ ack: 'applied', copies: 1 }))
  await group.run(10)
  t.is(session.changeId(), undefined)
  await group.run(5_000)
  t.deepEqual(events, ['destroyed'])
})

test('the end of a session in a copy that is about to close has the writes that no owner has confirmed yet', async t => {
  const { group, id } = await closingCopy()
  const { sessions } = group.node('a')
  const held = sessions.find(id)!
  const ends: unknown[] = []
  sessions.on('destroyed', ({ attributes }) => ends.push({ cart: attributes.get('cart'), isValid: held.isValid }))
  const session = sessions.find(id)!
  void sessions.commit(session.set('cart', 2))
  await settled(group, session.invalidate())
  await group.run(5_000)
  t.deepEqual(ends, [{ cart: 2, isValid: false }])
})
