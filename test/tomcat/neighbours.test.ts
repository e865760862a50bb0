import test from 'ava'
import { until } from '../helpers/loopback-cluster.js'
import { errorsOf, KEY, mixedGroup, Visitor } from './mixed-group.js'

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))
const warned = (pattern: RegExp): Promise<void> => until(() => warnings.some(text => pattern.test(text)))
const code = 'TOMCAT_JOIN_FAILED'

test.serial(
  'Tomcats that ask a Node member first get the sessions of all their applications, without a wait',
  async t => {
    const group = await mixedGroup(t, 10)
    const contexts = ['/shop', '/blog']
    const [buyer, reader] = [new Visitor(), new Visitor()]
    const node = await group.node('node1')
    await warned(/^No Tomcat is found by multicast to 228.0.0.4:\d+ on the interface 127.0.0.1/)
    await buyer.node(node, session => session.set('visits', 1))
    const first = await group.tomcat('java1', { contexts })
    await reader.java(first, '/count', '/blog')
    const second = await group.tomcat('java2', { contexts, major: 9 })
    t.is((await buyer.java(second, '/count')).visits, 'Integer 2')
    t.is((await reader.java(second, '/count', '/blog')).visits, 'Integer 2')
    for (const tomcat of [first, second]) {
      t.deepEqual(errorsOf(tomcat), [])
      t.notRegex(tomcat.log, /timing out|Dropping/)
    }

    await buyer.java(second, '/login')
    await Promise.all([first.stop('SIGTERM'), second.stop('SIGTERM')])
    t.is(node.sessions.find(buyer.id)?.principal, 'ann', 'the last Tomcat logs nobody out')
  },
)

test.serial('with the default send option 8, no first write is lost in either direction', async t => {
  const group = await mixedGroup(t, 10)
  const java = await group.tomcat('java1', { cluster: '' })
  const node = await group.node('node1')
  const [ofJava, ofNode] = [0, 1].map(() => Array.from({ length: 100 }, () => new Visitor())) as [Visitor[], Visitor[]]
  await Promise.all([
    ...ofJava.map(one => one.java(java, '/count')),
    ...ofNode.map(one => one.node(node, session => session.set('visits', 1))),
  ])
  await until(() => ofJava.every(one => one.at(node)?.visits === 1))
  for (const one of ofNode) t.is((await one.java(java)).visits, 'Integer 1')
})

test.serial('a member says why it cannot share the sessions', async t => {
  const group = await mixedGroup(t, 10)
  const java = await group.tomcat('java1')
  const wrong = { contextName: '/shop' }
  for (const member of [await group.node('node1', wrong), await group.node('node2', wrong)]) await member.leave()
  await until(() => warnings.filter(text => text.startsWith('No Tomcat has the context "/shop"')).length === 2)

  const node = await group.node('node1')
  const visitor = new Visitor()
  await visitor.java(java, '/odd')
  await warned(/gets status 503.*writeObject of Shop\$Odd/)
  await t.throwsAsync(async () => node.sessions.load?.(visitor.id), { code: 'SESSION_UNAVAILABLE' })
  await node.leave()
  const restarted = await group.node('node1')
  t.regex(String(restarted.stats().foreign?.problem), /^Some sessions cannot be read.*writeObject of Shop\$Odd/)
  await t.throwsAsync(async () => restarted.sessions.load?.(visitor.id), { code: 'SESSION_UNAVAILABLE' })
  await restarted.leave()
  await t.throwsAsync(group.node('node1', { interceptors: [{ type: 'encrypt', key: KEY }] }), {
    code,
    message: /same interceptors, key/,
  })
})

test.serial('BackupManager is refused by name', async t => {
  const group = await mixedGroup(t, 10)
  const java = await group.tomcat('java1', { manager: 'BackupManager' })
  await t.throwsAsync(group.node('node1'), { code, message: /uses BackupManager/ })
  t.deepEqual(errorsOf(java), [])
})
