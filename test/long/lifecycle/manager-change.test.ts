import test from 'ava'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'
import { runManagerChange } from '../../simulation/placement/manager-change.js'

const SEEDS = 3

test('rolling restarts from delta to backup and back lose no session, no login and no write', async t => {
  for (const seed of seeds(SEEDS)) {
    t.deepEqual(await runManagerChange(seed, ['delta', 'backup', 'delta', 'delta']), [], `seed ${seed}`)
  }
})

/** Starts members with these options. Those that refuse to start are in `refused`. */
function groupOf(options: Readonly<Record<string, SessionsOptions>>): {
  readonly group: SimCluster<Cluster | undefined>
  readonly refused: Map<string, Error>
} {
  const refused = new Map<string, Error>()
  const group = new SimCluster<Cluster | undefined>({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: options[name] ?? {} }).catch((error: Error) => {
        refused.set(name, error)
        return undefined
      }),
  })
  return { group, refused }
}

const BACKUP = { manager: 'backup', partitions: 16 } as const

test('members with delta hold the placed sessions of others, and close their partitions when the last one has ended', async t => {
  const options: Record<string, SessionsOptions> = { c: BACKUP, d: BACKUP }
  const { group, refused } = groupOf(options)
  await group.started('c', 'd')
  const { id } = group.node('c')!.sessions.create({ attributes: [['n', 1]], maxInactiveInterval: 60 })
  await group.started('a', 'b')
  for (const name of ['c', 'd']) {
    const drain = group.node(name)!.drain({ graceMs: 0 })
    await group.runUntil(() => group.node(name)!.state === 'left', { within: 20_000 })
    t.is((await drain).undelivered, 0)
    group.crash(name)
  }
  for (const name of ['a', 'b']) {
    const { placement } = group.node(name)!.stats()
    t.is(placement?.held, 16)
    t.is(group.node(name)!.sessions.find(id)?.get('n'), 1)
  }
  const areClosed = (): boolean => ['a', 'b'].every(name => group.node(name)!.stats().placement === undefined)
  // `runUntil` would make the statistics after every event.
  for (let seconds = 0; seconds < 300 && !areClosed(); seconds++) await group.run(1_000)
  t.true(areClosed())
  t.is(group.node('a')!.sessions.size, 0)
  // A member with backup can come again, and with other options.
  options['c'] = { ...BACKUP, partitions: 8 }
  await group.started('c')
  t.deepEqual(refused.get('c'), undefined)
  t.is(group.node('a')!.stats().placement?.held, 8)
})

test('a sign-on that began on a member with backup lives on as long as a member with delta uses its session', async t => {
  const { group } = groupOf({ b: BACKUP })
  await group.started('a', 'b')
  const { sessions, users } = group.node('b')!
  const session = sessions.create({ maxInactiveInterval: 30 })
  void users.login(session, 'ann', { signOn: true })
  await group.run(1_000)
  group.crash('b')
  for (let n = 0; n < 20; n++) {
    await group.run(5_000)
    group.node('a')!.sessions.find(session.id)?.touch()
  }
  t.is(group.node('a')!.stats().placement, undefined)
  t.is(group.node('a')!.sessions.find(session.id)?.principal, 'ann')
})

test('a sign-on that began on a member with delta expires with its session after the change to backup', async t => {
  const { group } = groupOf({ b: BACKUP, c: BACKUP })
  await group.started('a')
  const { sessions, users } = group.node('a')!
  const session = sessions.create({ maxInactiveInterval: 30 })
  void users.login(session, 'ann', { signOn: true })
  const signOn = users.signOnOf(session)!
  await group.started('b', 'c')
  group.crash('a')
  const b = group.node('b')!
  for (let n = 0; n < 20; n++) {
    await group.run(5_000)
    b.sessions.find(session.id)?.touch()
  }
  t.is(group.node('c')!.users.signedOn(signOn), 'ann')
  await group.run(90_000)
  t.is(b.sessions.find(session.id), undefined)
  for (const name of ['b', 'c']) t.is(group.node(name)!.users.signedOn(signOn), undefined, name)
  t.is(b.replication.replica.size, 0)
})

for (const [option, value, expected] of [
  ['partitions', 32, 'must be 16, as on the other members; got 32'],
  ['backupCopies', 2, 'must be 1, as on the other members; got 2'],
  ['backupChoice', 'paired', 'must be spread, as on the other members; got "paired"'],
] as const) {
  test(`a member with another value of ${option} refuses to start, and the others go on`, async t => {
    const { group, refused } = groupOf({
      a: BACKUP,
      b: { ...BACKUP, expireSessionsOnShutdown: true },
      c: { ...BACKUP, [option]: value, expireSessionsOnShutdown: true },
    })
    await group.started('a', 'b')
    const { id } = group.node('a')!.sessions.create({ attributes: [['n', 1]] })
    group.start('c')
    await group.runUntil(() => refused.has('c'), { within: 20_000 })
    t.is(refused.get('c')?.message, `Option sessions.${option} ${expected}`)
    await group.runUntil(() => group.node('a')!.members.length === 1, { within: 2_000 })
    await group.run(10_000)
    t.is(group.node('a')!.stats().placement?.incomplete, 0)
    t.is(group.node('a')!.sessions.find(id)?.get('n'), 1)
    t.is(group.node('b')!.sessions.find(id)?.get('n'), 1)
  })
}
