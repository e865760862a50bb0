import test, { type ExecutionContext } from 'ava'
import type { SendReceipt } from '../../../lib/channel/topic.js'
import { createCluster } from '../../../lib/cluster/create.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds, variantOf } from '../../helpers/seed.js'

/** A session cluster on simulated machines. */
type Group = SimCluster<Awaited<ReturnType<typeof createCluster>>>

const SEEDS = 3
/** A system gives a silent connection up after about a quarter of an hour. */
const network = { limits: { stallTimeoutMs: 900_000 } }

/** Within so long a lane notices that it is silent. */
const NOTICED_MS = 600

async function started(seed: number, ...names: string[]): Promise<Group> {
  const group: Group = new SimCluster({
    seed,
    network,
    launch: ({ name, runtime }) => createCluster({ name, runtime }),
  })
  await group.started(...names)
  await group.runUntil(() => allSeeAll(group) && group.members.every(({ node }) => node?.state === 'ready'), {
    within: 15_000,
    what: 'all see all',
  })
  return group
}

function allSeeAll({ members }: Group): boolean {
  return members.every(({ node }) => node?.members.length === members.length - 1)
}

/** Writes a session at each member; they are the same everywhere once each member has them all. */
function write(group: Group): string[] {
  return group.members.map(({ name, node }) => node!.sessions.create({ attributes: [['by', name]] }).id)
}

function everywhere({ members }: Group, ids: readonly string[]): boolean {
  return members.every(({ node }) => ids.every(id => node?.sessions.find(id) !== undefined))
}

function writer(group: Group, name: string): { readonly told: SendReceipt[]; write(): void } {
  const { sessions } = group.node(name)
  const session = sessions.create()
  const told: SendReceipt[] = []
  return {
    told,
    write() {
      session.set('count', told.length)
      void sessions.commit(session, { ack: 'applied', copies: 1 })?.then(receipt => told.push(receipt))
    },
  }
}

/** The longest that the repair of a fault took with any seed. */
async function slowest(t: ExecutionContext, repair: (seed: number) => Promise<number>): Promise<number> {
  const tookMs: number[] = []
  for (const seed of seeds(SEEDS)) tookMs.push(await repair(seed))
  t.log(`${tookMs.join(', ')} ms`)
  return Math.max(...tookMs)
}

for (const idleMs of [0, 30_000]) {
  test(`connections that a firewall forgot ${idleMs} ms ago are replaced within seconds`, async t => {
    const tookMs = await slowest(t, async seed => {
      const group = await started(seed, 'a', 'b')
      group.forgetConnections(['a'], ['b'])
      await group.run(idleMs)
      const ids = write(group)
      const equalAfterMs = await group.runUntil(() => everywhere(group, ids), { within: 1_000_000 })
      t.true(allSeeAll(group))
      return equalAfterMs
    })
    t.true(tookMs <= 3_000)
  })
}

test('a firewall that also forgets the connections that replace others costs seconds, not half a minute', async t => {
  const tookMs = await slowest(t, async seed => {
    const group = await started(seed, 'a', 'b')
    const ids = write(group)
    for (let ms = 0; ms < 1_500; ms++) {
      group.forgetConnections(['a'], ['b'])
      await group.run(1)
    }
    ids.push(...write(group))
    return group.runUntil(() => everywhere(group, ids), { within: 1_000_000 })
  })
  t.true(tookMs <= 7_000)
})

for (const cutMs of [4_000, 12_000, 60_000]) {
  test(`after a cut of one way for ${cutMs} ms, copies are equal within 2 s`, async t => {
    const tookMs = await slowest(t, async seed => {
      const group = await started(seed, 'a', 'b')
      group.cut(['b'], ['a'])
      const ids = write(group)
      await group.run(cutMs)
      ids.push(...write(group))
      group.restore(['b'], ['a'])
      return group.runUntil(() => everywhere(group, ids) && allSeeAll(group), { within: 1_000_000 })
    })
    t.true(tookMs <= 2_000)
  })
}

test('after a split of a minute all see all, and hold the same, within 2 s', async t => {
  const tookMs = await slowest(t, async seed => {
    const group = await started(seed, 'a', 'b', 'c', 'd')
    group.partition(['a', 'b'], ['c', 'd'])
    await group.run(60_000 + 1_000 * variantOf(seed, SEEDS))
    const ids = write(group)
    group.heal()
    return group.runUntil(() => allSeeAll(group) && everywhere(group, ids), { within: 1_000_000 })
  })
  t.true(tookMs <= 2_000)
})

for (const fault of ['cut off one way', 'frozen'] as const) {
  test(`writes do not wait for a member that is known not to answer (${fault}), and an event names it`, async t => {
    const group = await started(7, 'a', 'b')
    const events: string[] = []
    for (const name of ['memberSilent', 'memberAnswers'] as const) {
      group.node('b').on(name, member => events.push(`${name} ${member.name}`))
    }
    if (fault === 'frozen') group.pause('a')
    else group.cut(['b'], ['a'])
    const { told, write: writeOne } = writer(group, 'b')
    writeOne()
    await group.run(2_500)
    t.is(told.length, 1)
    t.deepEqual(events, ['memberSilent a'])
    writeOne()
    await group.run(5)
    t.is(told.length, 2)
    t.like(told[1], { outcome: 'unknown', applied: 0 })
    t.like(told[1]?.faulty[0], { reason: 'timeout', member: { name: 'a' } })
    if (fault === 'frozen') group.resume('a')
    else group.restore(['b'], ['a'])
    await group.run(2_000)
    t.deepEqual(events, ['memberSilent a', 'memberAnswers a'])
    writeOne()
    await group.run(50)
    t.like(told[2], { outcome: 'met', applied: 1 })
  })
}

for (const fault of ['forgotten', 'cut off one way', 'cut off the other way', 'frozen'] as const) {
  test(`messages arrive once and in order, whatever befalls the connection (${fault})`, async t => {
    const group = await started(7, 'a', 'b')
    const [from, to] = [group.node('a').channel, group.node('b').channel]
    const arrived: unknown[] = []
    to.on('message', value => arrived.push(value))
    let sent = 0
    const send = async (forMs: number): Promise<void> => {
      for (let ms = 0; ms < forMs; ms += 50) {
        void from.send(++sent, { ack: sent % 2 === 0 ? 'applied' : 'none' })
        await group.run(50)
      }
    }
    await send(500)
    if (fault === 'forgotten') group.forgetConnections(['a'], ['b'])
    if (fault === 'cut off one way') group.cut(['a'], ['b'])
    if (fault === 'cut off the other way') group.cut(['b'], ['a'])
    if (fault === 'frozen') group.pause('b')
    await send(4_000)
    if (fault === 'frozen') group.resume('b')
    else group.heal()
    await send(4_000)
    await group.run(20_000)
    t.deepEqual(
      arrived,
      [...new Set(arrived as number[])].sort((a, b) => a - b),
    )
    t.is(arrived.at(-1), sent)
    t.log(`${arrived.length} of ${sent}`)
    const lostMax = fault === 'frozen' ? 0 : NOTICED_MS / 50
    t.true(sent - arrived.length <= lostMax, 'what is sent after the silence was noticed waits')
  })
}
