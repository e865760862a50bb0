import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { NodeProcess } from '../../examples/tomcat/node-process.js'
import { multicastXml, senderXml } from '../../examples/tomcat/tomcat-process.js'
import { multicastPort } from '../helpers/loopback-cluster.js'
import { errorsOf, mixedGroup, Visitor } from './mixed-group.js'

test.serial('after kill -9, a Node process gets its sessions back from a Tomcat alone', async t => {
  const java = await (await mixedGroup(t, 9)).tomcat('java1')
  const node = await NodeProcess.prepare('node1', java.serverXml)
  t.teardown(() => node.stop())
  await node.start()
  const [ann, gone] = [new Visitor(), new Visitor()]
  const ask = (visitor: Visitor, path: string) => visitor.java(node, path, node.prefix)
  for (const path of ['/count', '/login']) await ask(ann, path)
  for (const path of ['/login', '/end']) await ask(gone, path)
  await node.stop('SIGKILL')
  await node.start()
  t.deepEqual([await ask(ann, '/count'), await ask(gone, '/show')], [{ _user: 'ann', visits: '2' }, {}])
  t.like(await ann.java(java, '/count'), { _user: 'ann buyer', visits: 'Integer 3' })
  t.is((await ask(ann, '/show')).visits, '3')
  t.deepEqual(errorsOf(java), [])
  t.notRegex(node.log, /CLEAR_TEXT/)
})

test.serial(
  'a static member that the Tomcat notices late does not replace its values with older ones of Node',
  async t => {
    const group = await mixedGroup(t, 10, 'static')
    const java = await group.tomcat('java1')
    const one = await group.node('node1')
    const visitor = new Visitor()
    await visitor.java(java, '/count')
    const joining = group.node('node2')
    for (let n = 0; n < 10; n++) {
      await visitor.node(one, session => session.set(`a${n}`, 'older'))
      await visitor.java(java, `/set?name=a${n}&value=newer`)
      await delay(100)
    }
    t.deepEqual(visitor.at(await joining), visitor.at(one))
  },
)

test.serial(
  'a member does not start empty if the Tomcat breaks the sessions off, or if they are too large',
  async t => {
    const group = await mixedGroup(t, 10)
    const membership = { port: multicastPort() }
    // With this buffer, the Tomcat needs far longer than its timeout.
    const channel = multicastXml(membership.port) + senderXml('txBufSize="1024"')
    const java = await group.tomcat('java1', { channel, servlet: 'bench/tomcat/Counter.java', javaOptions: ['-Xmx1g'] })
    await new Visitor().java(java, '/fill?50000')
    const code = 'TOMCAT_JOIN_FAILED'
    await t.throwsAsync(group.node('node1', { membership }), { code, message: /broken off.*sendAllSessions/ })
    await t.throwsAsync(group.node('node2', { membership, maxMessageBytes: 2 ** 20 }), {
      code,
      message: /maxMessageBytes/,
    })
  },
)
