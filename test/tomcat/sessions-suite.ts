import type { SerialFn } from 'ava'
import { until } from '../helpers/loopback-cluster.js'
import { errorsOf, mixedGroup, Visitor, type Wiring } from './mixed-group.js'

/** Everything that happens to a session, in both directions. It is one test for each wiring, because a Tomcat starts slowly. */
export function sessionsSuite(test: SerialFn, major: 9 | 10): void {
  for (const wiring of ['plain', 'multicast', 'static', 'staticInterceptor'] satisfies Wiring[]) {
    test(`Tomcat ${major}, ${wiring}: sessions go both ways, and each side gets them back from the other`, async t => {
      const group = await mixedGroup(t, major, wiring)
      const java = await group.tomcat('java1', { contexts: ['/shop', '/blog'] })
      const [ann, bob, eve, idleInNode, idleInJava, reader] = Array.from({ length: 6 }, () => new Visitor()) as [
        Visitor,
        Visitor,
        Visitor,
        Visitor,
        Visitor,
        Visitor,
      ]
      await ann.java(java, '/samples')
      await ann.java(java, '/login')
      const [one, two] = await Promise.all([group.node('node1', { types: { order: 'long' } }), group.node('node2')])
      const ends = new Map<string, string>()
      two.sessions.on('destroyed', ({ id, reason }) => ends.set(id, reason))

      // The state of the Tomcat, with a login.
      t.like(ann.at(two), {
        userId: 7,
        since: new Date(1_000),
        sizes: { short: 1, float: 0.5, ids: [1] },
        cart: [{ javaClass: 'Shop$Item', fields: { name: 'tea', cents: 250, size: { fields: { name: 'LARGE' } } } }],
      })
      t.deepEqual(
        one.users.sessions('ann').map(session => [session.id, one.users.rolesOf(session)]),
        [[ann.id, ['buyer']]],
      )
      await reader.java(java, '/count', '/blog')
      t.is(reader.at(one), undefined, 'another context')

      // Numbers keep their types, and unknown objects go back unchanged.
      await ann.node(one, session => {
        session
          .set('userId', 8)
          .set('sizes', { short: 2, float: 1, ids: [1, 2] })
          .set('since', null)
        session.set('cart', [...(session.get('cart') as unknown[]), 'milk'])
      })
      const ofAnn = {
        _idle: '1800',
        _user: 'ann buyer',
        userId: 'Long 8',
        proxy: 'hello',
        sizes: '[float: Float 1.0, ids: [Long 1, Long 2], short: Short 2]',
        cart: '[Item[name=tea, cents=250, size=LARGE], milk]',
      }
      t.deepEqual(await ann.java(java), ofAnn)

      // A session of Node, with a login. Tomcat gives it its own route.
      await bob.node(one, session =>
        session
          .set('order', 1)
          .set('all', ['ä\0😀', true, 1, 2 ** 40, 0.5, new Date(5), Buffer.of(1), new Map([[1, null]])]),
      )
      const beforeLogin = Object.assign(new Visitor(), bob)
      await bob.node(two, session => two.users.login(session, 'bob', { roles: ['seller', 'buyer'] }))
      t.regex(bob.fullId, /^[\dA-F]{32}\.node1$/)
      const ofBob = {
        _idle: '1800',
        _user: 'bob buyer',
        order: 'Long 1',
        visits: 'Integer 1',
        all: '[ä\0😀, true, Integer 1, Long 1099511627776, Double 0.5, Date 5, bytes [1], [Integer 1: null]]',
      }
      t.deepEqual(await bob.java(java, '/count'), ofBob)
      t.regex(bob.fullId, /\.java1$/)
      t.is(bob.at(one)?.visits, 1)
      t.deepEqual(await beforeLogin.java(java), {})

      // Changes, ids and logouts of Java.
      await eve.java(java, '/set?name=a&value=1')
      const oldId = eve.id
      await eve.java(java, '/rename')
      t.deepEqual([eve.at(one), one.sessions.find(oldId)], [{ a: '1' }, undefined])
      await eve.java(java, '/set?name=a')
      await eve.java(java, '/login')
      t.is(two.users.count('ann'), 2)
      await eve.java(java, '/logout')
      t.deepEqual([eve.at(two), two.users.count('ann')], [{}, 1])
      await eve.java(java, '/end')
      t.is(ends.get(eve.id), 'invalidated')
      await eve.java(java, '/count')
      await eve.node(one, session => session.invalidate())
      t.deepEqual(await eve.java(java), {})

      // Each side ends the idle sessions that it served last. Node's limit is longer, so that Java's is surely over by then.
      await idleInJava.java(java, '/idle?value=2')
      await idleInNode.node(one, session => (session.set('a', 1).maxInactiveInterval = 3))
      await until(() => ends.has(idleInNode.id))
      t.deepEqual(await idleInJava.java(java), {})
      t.deepEqual([ends.get(idleInNode.id), ends.get(idleInJava.id)], ['expired', 'expired'])
      await until(() => idleInNode.isGoneAt(java))

      await two.leave()
      await ann.java(java, '/set?name=none')
      t.deepEqual(errorsOf(java), [])

      await java.stop('SIGKILL')
      await bob.node(one, session => session.set('visits', 2))
      await java.start()
      t.notRegex(java.log, /timing out|No session state/)
      t.deepEqual(await ann.java(java), ofAnn)
      t.deepEqual(await bob.java(java, '/count'), { ...ofBob, visits: 'Integer 3' })
      t.is(bob.at(one)?.visits, 3)
      t.deepEqual(errorsOf(java), [])
    })
  }
}
