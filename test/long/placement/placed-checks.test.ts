import test from 'ava'
import type { Session } from '../../../lib/sessions/session/session.js'
import { PlacedChecks } from '../../simulation/placement/placed-checks.js'
import { holdersOf, type PlacedGroup, placedGroup, settled } from '../../simulation/placement/placed-group.js'
import type { PlacedOptions } from '../../simulation/placement/placed-member.js'
import { runPlaced } from '../../simulation/placement/placed-run.js'
import { PARTITIONS, PlacedHistory, type PlacedStage } from '../../simulation/placement/placed-stage.js'

/** A calm group with one session, and the checks that watch it. */
async function watched(): Promise<{
  readonly group: PlacedGroup
  readonly session: Session
  readonly history: PlacedHistory
  /** Members whose copies get no messages from other copies. */
  readonly deaf: Set<string>
  readonly faults: readonly string[]
  /** Runs the group and looks at it several times a second, as a run of the simulator does. */
  readonly watch: (ms: number) => Promise<void>
}> {
  const deaf = new Set<string>()
  const isLost: PlacedOptions['isLost'] = (_message, _from, to) => deaf.has(to)
  const group = await placedGroup(1, ['a', 'b', 'c'], { partitions: PARTITIONS, isLost })
  const faults: string[] = []
  const stage: PlacedStage = {
    random: group.sim.random,
    backupCopies: 1,
    disturbedAtMs: group.sim.now,
    get now() {
      return group.sim.now
    },
    get up() {
      return group.members.flatMap(({ node }) => node ?? [])
    },
    after: (ms, run) => void group.sim.schedule(ms, 'test', '', run),
    fail: what => void (faults.includes(what) || faults.push(what)),
  }
  const history = new PlacedHistory()
  const checks = new PlacedChecks(stage, history)
  const watch = async (ms: number): Promise<void> => {
    for (const endMs = group.sim.now + ms; group.sim.now < endMs; await group.run(250)) checks.look()
  }
  const { sessions } = group.node('a')
  const session = sessions.create({ deferred: true }).set('n1', true)
  await settled(group, sessions.commit(session, { ack: 'applied', copies: 1 }))
  history.acknowledged('n1', session.key!)
  await watch(10_000)
  return { group, session, history, deaf, faults, watch }
}

test('nothing is wrong in a calm group', async t => {
  const { faults } = await watched()
  t.deepEqual(faults, [])
})

test('a write that no process has any more is noticed at once', async t => {
  const { group, session, faults, watch } = await watched()
  for (const { store } of holdersOf(group, session.id)) {
    store.partitions.copies.get(store.partitionOf(session.id))?.replica.forget(session.key!)
  }
  await watch(250)
  t.deepEqual(faults, ['an acknowledged write was lost'])
})

test('a copy that stays different is noticed while the group is calm', async t => {
  const { group, session, history, deaf, faults, watch } = await watched()
  const [writer, other] = holdersOf(group, session.id)
  deaf.add(other!.name)
  void writer!.sessions.commit(writer!.sessions.find(session.id)!.set('n2', true))
  history.acknowledged('n2', session.key!)
  await watch(5_000)
  t.deepEqual(faults, ['copies differ', 'a holder lacks an acknowledged write'])
})

test('an ended session that is back is noticed while the group is calm', async t => {
  const { session, history, faults, watch } = await watched()
  history.ends(session.key!)
  history.ended.add(session.key!)
  await watch(5_000)
  t.deepEqual(faults, ['an ended session is back'])
})

test('a run without a rule of placement shows that the rule is missing', async t => {
  // Most seeds show it.
  const showsIt = async (seed: number): Promise<boolean> =>
    (await runPlaced(seed, { ownId: false })).some(({ what }) => what === 'an acknowledged write was lost')
  t.true((await showsIt(2)) || (await showsIt(3)))
})
