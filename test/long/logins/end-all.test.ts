import test from 'ava'
import type { Cluster } from '../../../lib/cluster/cluster.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

async function logIn({ sessions, users }: Cluster, signOn: boolean): Promise<Session> {
  const session = sessions.create({ deferred: true })
  await users.login(session, 'ann', { signOn })
  return session
}

async function find({ sessions }: Cluster, { id }: Session): Promise<Session | undefined> {
  await sessions.load?.(id)
  return sessions.find(id)
}

for (const setUp of EMBEDDED.filter(({ kind, isDurable }) => kind === 'delta' && !isDurable)) {
  test('delta: the outcome of endAll is not met from the first moment of a cut', async t => {
    const group = await setUp.start(t)
    const [a, , c] = group.web
    await group.settled(logIn(a, false))
    group.isolate(c)
    t.is((await group.settled(a.users.endAll('ann'))).outcome, 'unknown')
  })

  test('delta: endAll ends a sign-on that a session of the user has begun since the caller has heard of it', async t => {
    const group = await setUp.start(t)
    const [a, b] = group.web
    const session = await group.settled(logIn(a, false))
    await group.elapse(200)
    group.skew(a, 150)
    group.delay(a, b, 40)
    await group.settled(Promise.resolve(a.users.login(session, 'ann', { signOn: true })))
    const signOnId = a.users.signOnOf(session) ?? ''
    t.is(a.users.signedOn(signOnId), 'ann')
    t.is((await group.settled(b.users.endAll('ann'))).outcome, 'met')
    await group.elapse(5)
    for (const member of group.web) t.is(member.users.signedOn(signOnId), undefined)
  })
}

for (const setUp of [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]) {
  for (const signOn of [false, true]) {
    const name = `${setUp.name}${signOn ? ', with sign-on' : ''}`

    test(`${name}: endAll ends a confirmed login from a member whose clock is ahead`, async t => {
      const group = await setUp.start(t)
      const [a, b] = group.web
      group.skew(a, 150)
      group.delay(a, b, 40)
      for (let round = 0; round < 6; round++) {
        const session = await group.settled(logIn(a, signOn))
        const signOnId = a.users.signOnOf(session) ?? ''
        t.is((await group.settled(b.users.endAll('ann'))).outcome, 'met')
        await group.elapse(5)
        for (const member of group.web) t.is(member.users.signedOn(signOnId), undefined)
        for (const member of group.web) t.is(await group.settled(find(member, session)), undefined)
        await group.elapse(200)
      }
    })

    test(`${name}: endAll ends such a login also if its member was killed, and only the caller has a copy`, async t => {
      const group = await setUp.start(t)
      const [a, b, c] = group.web
      group.skew(a, 150)
      group.delay(a, c, 100)
      const session = await group.settled(logIn(a, signOn))
      group.kill(a)
      await group.settled(b.users.endAll('ann'))
      await group.elapse(5_000)
      for (const member of [b, c]) t.is(await group.settled(find(member, session)), undefined)
    })

    test(`${name}: endAll spares its exception, and later logins on a member whose clock is behind`, async t => {
      const group = await setUp.start(t)
      const [a, b] = group.web
      const first = await group.settled(logIn(a, signOn))
      await group.elapse(200)
      const except = (await group.settled(find(b, first))) as Session
      group.skew(b, 150)
      group.delay(b, a, 40)
      const ended = b.users.endAll('ann', { except })
      const later = await group.settled(Promise.all([logIn(b, signOn), ended.then(() => logIn(a, signOn))]))
      await group.elapse(2_000)
      for (const session of [first, ...later]) t.is((await group.settled(find(a, session)))?.principal, 'ann')
    })
  }
}
