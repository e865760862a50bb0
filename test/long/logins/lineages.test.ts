import test from 'ava'
import type { Cluster } from '../../../lib/cluster/cluster.js'
import { LINEAGE } from '../../../lib/sessions/session/ids/id-history.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { EMBEDDED, type EmbeddedSetUp, EXTERNAL } from '../../conformance/set-ups.js'

const [delta] = EMBEDDED as [EmbeddedSetUp]
const [redis] = EXTERNAL as [EmbeddedSetUp]

function begin({ sessions }: Cluster): string {
  return sessions.create({ attributes: [['user', 'ann']] }).id
}

/** Does what `regenerate(['user'])` does. */
function regenerate({ sessions }: Cluster, id: string): string {
  const old = sessions.find(id) as Session
  const next = sessions.create({ attributes: old.entries(), deferred: true })
  next.setReserved(LINEAGE, sessions.history?.handOn(old))
  void old.invalidate()
  void sessions.commit(next)
  return next.id
}

function logOut({ sessions }: Cluster, id: string): void {
  void sessions.find(id)?.invalidate()
}

function endedLineages({ sessions, replication }: Cluster): number {
  return replication.replica.size - sessions.size
}

test('a logout leaves no record if all members hear of it, or one has left', async t => {
  const group = await delta.start(t)
  const [a, b, c] = group.web
  logOut(a, begin(a))
  await group.settled(c.leave())
  logOut(b, begin(b))
  await group.elapse(2_000)
  t.deepEqual([a, b].map(endedLineages), [0, 0])
})

test('during a cut, only the logouts of sessions from before it leave a record', async t => {
  const group = await delta.start(t)
  const [a, , c] = group.web
  const old = begin(a)
  await group.elapse(200)
  group.isolate(c)
  await group.elapse(620_000)
  for (let count = 0; count < 100; count++) logOut(a, regenerate(a, begin(a)))
  await group.elapse(2_000)
  t.is(endedLineages(a), 0)
  logOut(a, regenerate(a, old))
  const stolen = regenerate(c, old)
  await group.elapse(2_000)
  t.is(endedLineages(a), 1)
  group.heal()
  await group.elapse(30_000)
  t.deepEqual([a.sessions.find(stolen), c.sessions.find(stolen)], [undefined, undefined])
})

test('a new id and endAll do not hide a lineage', async t => {
  const group = await delta.start(t)
  const [a, , c] = group.web
  const [renamed, revoked, other] = [begin(a), begin(a), begin(a)]
  void a.users.login(a.sessions.find(revoked) as Session, 'ann', { keepId: true })
  await group.elapse(200)
  group.isolate(c)
  logOut(a, renamed)
  void a.users.endAll('ann')
  const view = c.sessions.find(renamed) as Session
  void view.changeId()
  const ids = [view.id, revoked, other].map(id => regenerate(c, id))
  await group.elapse(10_000)
  group.heal()
  await group.elapse(30_000)
  t.deepEqual([...a.sessions.ids()], ids.slice(2))
})

test('a session that is stored minutes after the logout still ends', async t => {
  const group = await delta.start(t)
  const [a, b] = group.web
  const id = begin(a)
  await group.elapse(200)
  const next = a.sessions.create({ attributes: [['user', 'ann']], deferred: true })
  next.setReserved(LINEAGE, a.sessions.history?.handOn(a.sessions.find(id) as Session))
  logOut(b, id)
  await group.elapse(120_000)
  void a.sessions.commit(next)
  await group.elapse(200)
  t.is(b.sessions.size, 0)
})

test('the records give way to new sessions, if a member never returns', async t => {
  const group = await delta.start(t, { sessions: { maxMemoryBytes: 20_000 } })
  const [a, , c] = group.web
  group.isolate(c)
  await group.elapse(70_000)
  for (let count = 0; count < 500; count++) {
    logOut(a, begin(a))
    await group.elapse(10)
  }
  const records = endedLineages(a)
  t.true(records > 0 && records < 500, `${records} records`)
})

test('the session that endAll spares goes on, although its twin from a double regenerate ends', async t => {
  const group = await delta.start(t)
  const [a, b] = group.web
  const id = begin(a)
  await group.elapse(200)
  const twins = [a, b].map(member => regenerate(member, id))
  await group.elapse(200)
  const [except, twin] = twins.map(one => a.sessions.find(one) as Session) as [Session, Session]
  for (const view of [except, twin]) void a.users.login(view, 'ann', { keepId: true })
  await group.elapse(200)
  void a.users.endAll('ann', { except })
  await group.elapse(2_000)
  t.deepEqual([...b.sessions.ids()], [except.id])
  const next = regenerate(b, except.id)
  await group.elapse(2_000)
  t.deepEqual([...a.sessions.ids()], [next])
})

test('a logout with an old id follows a new id and then a regenerate, in a database', async t => {
  const group = await redis.start(t)
  const [a, b, c] = group.web
  const id = begin(a)
  const view = a.sessions.find(id) as Session
  await group.settled(view.changeId())
  const last = regenerate(a, view.id)
  await group.elapse(200)
  group.kill(a)
  b.sessions.history?.endAfterId(id)
  await group.elapse(200)
  await group.settled(c.sessions.load?.(last))
  t.is(c.sessions.find(last), undefined)
})

test('a regenerated session ends when the database is back, and no request gets it before', async t => {
  const group = await redis.start(t)
  const [a, b, c] = group.web
  const ids = [begin(a), begin(a)]
  const [used, unused] = ids.map(id => regenerate(a, id)) as [string, string]
  await group.elapse(200)
  group.kill(a)
  for (const member of [b, c]) group.isolate(member)
  for (const id of ids) b.sessions.history?.endAfterId(id)
  await group.elapse(2_500)
  group.heal()
  t.is(await group.settled(c.sessions.load?.(used)?.then(() => c.sessions.find(used))), undefined)
  // By now the members have forgotten the logout.
  await group.elapse(310_000)
  await group.settled(c.sessions.load?.(unused))
  t.is(c.sessions.find(unused), undefined)
})
