import test from 'ava'
import type { Session } from '../../../lib/sessions/session/session.js'
import { readWriteToken } from '../../../lib/sessions/session/write-token.js'
import type { PlacementRules } from '../../../lib/storage/placement/rules.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { type PlacedGroup, settled, stored } from '../../simulation/placement/placed-group.js'
import { type PlacedMember, type PlacedOptions, placedMember } from '../../simulation/placement/placed-member.js'

type Names = readonly string[]

/** A group with a single partition, whose holders each member takes from a table of the test. */
class Stage {
  readonly group: PlacedGroup
  /** Who should hold the partition, as each member sees it. */
  readonly tables = new Map<string, Names>()

  constructor(rules: Partial<PlacementRules>, options: Partial<PlacedOptions> = {}) {
    this.group = new SimCluster<PlacedMember>({
      seed: 1,
      launch: async launch => {
        const member = await placedMember(launch, { partitions: 1, backupCopies: 1, rules, ...options })
        const { partitions } = member.store
        partitions.wanted = () =>
          (this.tables.get(member.name) ?? []).flatMap(name => {
            const all = [member.channel.local, ...member.channel.members]
            return all.filter(each => each.name === name).map(({ id }) => id)
          })
        Object.defineProperty(partitions, 'held', {
          get: () => (partitions.wanted(0).includes(partitions.local.id) ? [0] : []),
        })
        return member
      },
    })
  }

  node(name: string): PlacedMember {
    return this.group.node(name)
  }

  /** From now on, all members agree that these should hold the partition. */
  place(...holders: Names): void {
    for (const { name } of this.group.members) this.tables.set(name, holders)
  }

  /** The members with a whole copy. */
  get holders(): Names {
    const isHolder = ({ node }: { node: PlacedMember | undefined }): boolean =>
      node?.store.partitions.copies.get(0)?.isComplete === true
    return this.group.members.filter(isHolder).map(({ name }) => name)
  }

  /** Starts members, the first of which hold the partition. */
  async begin(holders: Names, others: Names = []): Promise<void> {
    await this.group.started(...holders, ...others)
    this.place(...holders)
    const isBegun = (): boolean =>
      this.holders.length === holders.length &&
      this.group.members.every(({ node }) => node!.channel.members.length === this.group.members.length - 1)
    await this.group.runUntil(isBegun, { within: 30_000, what: 'the first holders have whole copies' })
    await this.group.run(1_000)
  }

  /** Messages between two members take 200 ms longer. */
  slow(one: string, other: string): void {
    const { group } = this
    const [a, b] = [group.host(one).address, group.host(other).address]
    group.network.link(a, b).clogMs = 200
    group.network.link(b, a).clogMs = 200
  }

  /** Whether a member that is left has a session with this attribute. */
  has(id: string, attribute: string): boolean {
    return this.group.members.some(({ node }) => {
      const replica = node!.store.partitions.copies.get(0)?.replica
      const key = node!.sessions.keyOf(id)
      return key !== undefined && replica?.has(key) === true && replica.attribute(key, attribute) !== undefined
    })
  }
}

/** Runs a scenario with all rules, and without one of them. It returns whether all went well. */
function needed(
  rule: keyof PlacementRules,
  title: string,
  scenario: (rules: Partial<PlacementRules>) => Promise<boolean>,
): void {
  test(`${title}, thanks to the rule "${rule}"`, async t => {
    t.true(await scenario({}))
    t.false(await scenario({ [rule]: false }), 'the scenario does not need the rule')
  })
}

needed('promise', 'two members that would each leave the partition to the other do not close it both', async rules => {
  const stage = new Stage(rules)
  await stage.begin(['a', 'b', 'c'])
  // Their questions cross.
  stage.slow('a', 'b')
  stage.tables.set('a', ['b', 'c'])
  stage.tables.set('b', ['a', 'c'])
  await stage.group.run(10_000)
  return stage.holders.length >= 2
})

needed('known', 'a member keeps its copy if another holder has just died', async rules => {
  const stage = new Stage(rules)
  await stage.begin(['a', 'b', 'c'])
  stage.group.crash('b')
  stage.place('a')
  await stage.group.run(10_000)
  return stage.holders.length === 2
})

needed('silent', 'a write that only a closing copy has gets is not acknowledged', async rules => {
  const stage = new Stage(rules)
  await stage.begin(['a', 'b', 'c'], ['guest'])
  const { group } = stage
  const { id } = stage.node('a').sessions.create()
  await group.run(500)
  const guest = stage.node('guest')
  await settled(group, guest.store.load(id, []))
  stage.place('b', 'c')
  stage.slow('a', 'b')
  stage.slow('a', 'c')
  const { copies } = stage.node('a').store.partitions
  await group.runUntil(() => copies.get(0)?.closing !== undefined, { within: 10_000, what: 'a asks for promises' })
  group.partition(['guest'], ['b', 'c'])
  const session = guest.sessions.find(id)!.set('cart', 1)
  const write = guest.sessions.commit(session, { ack: 'applied', copies: 0, ackTimeoutMs: 300 })
  const receipt = await settled(group, stored(write))
  await group.runUntil(() => !copies.has(0), { within: 5_000, what: 'a has closed its copy' })
  group.crash('guest')
  await group.run(5_000)
  return receipt?.outcome !== 'met' || stage.has(id, 'cart')
})

needed('joiners', 'a write that an incomplete copy has acknowledged survives', async rules => {
  // The second copy never gets what was there before it.
  const isLost: PlacedOptions['isLost'] = ({ kind }, _from, to) => kind === 'reconcileHeader' && to === 'b'
  const stage = new Stage(rules, { isLost })
  await stage.begin(['a'], ['b', 'c'])
  stage.place('a', 'b')
  await stage.group.run(3_000)
  const { sessions } = stage.node('a')
  const session = sessions.create({ deferred: true }).set('cart', 1)
  const receipt = await settled(stage.group, sessions.commit(session, { ack: 'applied', copies: 1 }))
  if (receipt?.outcome !== 'met') throw new Error('no acknowledgement')
  stage.place('a', 'c')
  // The new holder cannot get a copy in time.
  stage.group.partition(['a'], ['c'])
  await stage.group.run(5_000)
  stage.group.crash('a')
  await stage.group.run(10_000)
  return stage.has(session.id, 'cart')
})

needed('guest', 'a holder that lacks a session can write to it', async rules => {
  let isCut = false
  const stage = new Stage(rules, { isLost: (_message, _from, to) => isCut && to === 'b' })
  await stage.begin(['a', 'b'])
  isCut = true
  const created = stage.node('a').sessions.create()
  const { store, sessions } = stage.node('b')
  await settled(stage.group, store.load(created.id, [readWriteToken(created.writeToken!)!]))
  const session = sessions.find(created.id)!.set('cart', 1)
  await settled(stage.group, stored(sessions.commit(session, { ack: 'applied', copies: 0 })))
  return stage.has(created.id, 'cart')
})

needed('forward', 'a member does not deny a session that lies on members it has never seen', async rules => {
  const stage = new Stage(rules, { weight: name => (name === 'a' || name === 'b' ? 1 : 0) })
  await stage.begin(['a'], ['between'])
  const { id } = stage.node('a').sessions.create()
  const { group } = stage
  group.partition(['a'], ['b', 'guest'])
  await group.started('b', 'guest')
  for (const name of ['b', 'guest']) stage.tables.set(name, ['b'])
  await group.runUntil(() => stage.holders.includes('b'), { within: 20_000, what: 'b holds the partition' })
  await group.run(1_000)
  return (await settled(group, stage.node('guest').store.load(id, []))) !== 'none'
})

/** Two holders. The first one to be asked lacks a session, and the last write to another. `guest` holds nothing. */
async function lackingPrimary(
  rules: Partial<PlacementRules>,
): Promise<{ stage: Stage; written: Session; session: Session }> {
  let isCut = false
  const stage = new Stage(rules, {
    isLost: (_message, _from, to) => isCut && to === 'b',
    weight: name => (name === 'guest' ? 0 : 1),
  })
  await stage.begin(['b', 'a'], ['guest'])
  const { sessions } = stage.node('a')
  const written = sessions.create()
  await stage.group.run(100)
  isCut = true
  void sessions.commit(written.set('cart', 1))
  const session = sessions.create()
  await stage.group.run(100)
  return { stage, written, session }
}

needed('seen', 'a client that names its last write does not get an older session', async rules => {
  const { stage, written } = await lackingPrimary(rules)
  const { store, sessions } = stage.node('guest')
  await settled(stage.group, store.load(written.id, [readWriteToken(written.writeToken!)!]))
  return sessions.find(written.id)?.get('cart') === 1
})

needed('all', 'a session is found although the first holder that is asked lacks it', async rules => {
  const { stage, session } = await lackingPrimary(rules)
  return (await settled(stage.group, stage.node('guest').store.load(session.id, []))) === 'here'
})

needed('doubt', 'a session is not denied while its only holder is cut off', async rules => {
  const { stage, session } = await lackingPrimary(rules)
  stage.group.partition(['a'], ['b', 'guest'])
  const { channel, store } = stage.node('guest')
  await stage.group.runUntil(() => channel.members.length === 1, { within: 30_000, what: 'a is out of sight' })
  return (await settled(stage.group, store.load(session.id, []))) !== 'none'
})

needed('ownId', 'a session survives that was created after its partition was closed and opened again', async rules => {
  const stage = new Stage(rules)
  await stage.begin(['a', 'b'], ['c'])
  stage.node('b').sessions.create()
  stage.place('a', 'c')
  const { group } = stage
  await group.runUntil(() => !stage.holders.includes('b'), { within: 10_000, what: 'b has closed its copy' })
  stage.place('a', 'b')
  await group.runUntil(() => stage.holders.includes('b'), { within: 10_000, what: 'b has a copy again' })
  const { id } = stage.node('b').sessions.create({ attributes: [['cart', 1]] })
  await group.run(100)
  group.crash('b')
  await group.run(100)
  return stage.has(id, 'cart')
})

test('a copy is not complete while its state transfer makes no progress', async t => {
  let isSlow = true
  const stage = new Stage({}, { isLost: (_message, _from, to) => isSlow && to === 'b' })
  await stage.begin(['a'], ['b'])
  stage.node('a').sessions.create()
  stage.place('a', 'b')
  const { copies } = stage.node('b').store.partitions
  await stage.group.runUntil(() => copies.has(0), { within: 5_000 })
  // The hashes of the other copy are late, too.
  const { topic } = copies.get(0)!
  const advertised = topic.advertised.bind(topic)
  topic.advertised = (...all) => (isSlow ? undefined : advertised(...all))
  await stage.group.run(20_000)
  t.deepEqual(stage.holders, ['a'])
  isSlow = false
  await stage.group.runUntil(() => stage.holders.length === 2, { within: 10_000 })
  t.is(stage.node('b').sessions.size, 1)
})

test('after a cut, a copy shows nothing until it has merged what the other side has', async t => {
  let isSlow = false
  const stage = new Stage({}, { isLost: ({ kind }, _from, to) => isSlow && to === 'b' && kind !== 'digest' })
  const { group } = stage
  await stage.begin(['a', 'b'])
  const session = stage.node('a').sessions.create()
  await group.run(100)
  group.partition(['a'], ['b'])
  await group.run(30_000)
  await settled(group, session.invalidate())
  isSlow = true
  group.heal()
  const { channel, store, sessions } = stage.node('b')
  await group.runUntil(() => channel.members.length === 1, { within: 30_000 })
  await group.run(2_000)
  t.is(await settled(group, store.load(session.id, [])), 'busy')
  isSlow = false
  await group.run(10_000)
  t.is(await settled(group, store.load(session.id, [])), 'none')
  t.is(sessions.size, 0)
})
