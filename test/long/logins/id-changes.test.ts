import test from 'ava'
import type { Cluster } from '../../../lib/cluster/cluster.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { EMBEDDED, type EmbeddedSetUp } from '../../conformance/set-ups.js'

const [delta] = EMBEDDED as [EmbeddedSetUp]

/** Changes the id on one member, and returns the new one. With a principal, it is a login. */
function changeId({ sessions, users }: Cluster, id: string, principal?: string): string {
  const view = sessions.find(id) as Session
  void (principal === undefined ? view.changeId() : users.login(view, principal))
  return view.id
}

test('after a cut, a stranger has no login, however often he has changed the id', async t => {
  const group = await delta.start(t)
  const [a, , c] = group.web
  const planted = a.sessions.create().id
  await group.elapse(200)
  group.isolate(c)
  changeId(a, planted, 'ann')
  let own = planted
  for (let count = 0; count < 20; count++) own = changeId(c, own)
  await group.elapse(10_000)
  group.heal()
  await group.elapse(30_000)
  for (const { sessions } of group.web) t.is(sessions.find(own), undefined)
  await group.elapse(200)
  for (const { sessions } of group.web) t.is(sessions.size, 0)
})

test('a member that has missed changes of the id sees no conflict', async t => {
  const group = await delta.start(t)
  const [a, b, c] = group.web
  let id = a.sessions.create().id
  await group.elapse(200)
  group.isolate(c)
  const principals = [undefined, undefined, 'ann', undefined, 'bob', undefined, 'ann', 'ann']
  for (const [at, principal] of principals.entries()) {
    if (at === 5) group.heal()
    id = changeId(at % 2 === 0 ? a : b, id, principal)
    await group.elapse(200)
    for (const { sessions } of group.web) t.is([...sessions].length, 1)
  }
  await group.elapse(30_000)
  for (const { sessions } of group.web) t.is(sessions.find(id)?.principal, 'ann')
})

test('an id never comes twice, and another session of the user gets other ids', async t => {
  const [a] = (await delta.start(t)).web
  const ids: string[] = []
  for (const _session of [1, 2]) {
    ids.push(a.sessions.create().id)
    for (const principal of ['ann', 'ann', undefined, undefined, 'bob', 'ann'])
      ids.push(changeId(a, ids.at(-1) as string, principal))
  }
  t.is(new Set(ids).size, 14)
})

test('of two views on one member, the second login of a user keeps the id of the first', async t => {
  const [{ sessions, users }] = (await delta.start(t)).web
  const { id } = sessions.create()
  const views = [sessions.find(id), sessions.find(id)] as Session[]
  for (const view of views) void users.login(view, 'ann')
  t.deepEqual(
    views.map(view => sessions.find(view.id)?.principal),
    ['ann', 'ann'],
  )
})

for (const setUp of EMBEDDED.filter(({ kind }) => kind === 'backup')) {
  test(`${setUp.name}: a member that becomes an owner knows the id and the user that its cache has missed`, async t => {
    const group = await setUp.start(t)
    const [a, b, c] = group.web
    const views = Array.from({ length: 100 }, () => b.sessions.create())
    await group.elapse(200)
    await group.settled(Promise.all(views.flatMap(({ id }) => [a.sessions.load?.(id), c.sessions.load?.(id)])))
    const held = a.stats().placement?.held
    const logIn = async (): Promise<string[]> => {
      while (a.stats().placement?.held === held) await group.sleep(10)
      const ids = views.map(({ id }) => changeId(c, id, 'bob'))
      // So some session gets its last login after `a` has copied it, and before that copy is complete.
      for (let at = 0; a.stats().placement?.incomplete !== 0; at = (at + 1) % ids.length) {
        ids[at] = changeId(c, ids[at] as string, 'bob')
        await group.sleep(0.2)
      }
      return ids
    }
    group.kill(b)
    const ids = await group.settled(logIn())
    await group.elapse(2_000)
    await group.settled(Promise.all(ids.map(id => a.sessions.load?.(id))))
    t.is(ids.filter(id => a.sessions.find(id)?.principal === 'bob').length, 100)
    t.is(a.users.count('bob'), 100)
  })
}

test('a member that becomes an owner does not take the id of its own login for an old one', async t => {
  const group = await (EMBEDDED.find(({ name }) => name === 'backup') as EmbeddedSetUp).start(t)
  const [a, b] = group.web
  const ids = Array.from({ length: 100 }, () => b.sessions.create().id)
  await group.elapse(200)
  await group.settled(Promise.all(ids.map(id => a.sessions.load?.(id))))
  const held = a.stats().placement?.held
  const logIn = async (): Promise<void> => {
    while (a.stats().placement?.held === held) await group.sleep(0.2)
    for (let at = 0; a.stats().placement?.incomplete !== 0; at = (at + 1) % ids.length) {
      ids[at] = changeId(a, ids[at] as string, 'ann')
      await group.sleep(0.2)
    }
  }
  group.kill(b)
  await group.settled(logIn())
  await group.elapse(2_000)
  t.deepEqual(
    ids.filter(id => a.sessions.isFormerId(id) || a.sessions.find(id) === undefined),
    [],
  )
})
