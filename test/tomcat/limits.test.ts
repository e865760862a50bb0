import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import test, { type ExecutionContext } from 'ava'
import { until } from '../helpers/loopback-cluster.js'
import { errorsOf, mixedGroup, Visitor } from './mixed-group.js'

/** What Tomcat's protocol cannot promise. If one of these tests fails, the manual may promise more. */

/** A session that has begun in Node, so that the Tomcat gives it a new route with its first request. */
async function begun(t: ExecutionContext, sendOptions: 6 | 8) {
  const group = await mixedGroup(t, 10)
  const java = await group.tomcat('java1', { cluster: `channelSendOptions="${sendOptions}"` })
  // The Tomcat must not count as silent, however long this thread is blocked.
  const node = await group.node('node1', { membership: { dropTime: 60_000 } })
  const visitor = new Visitor()
  await visitor.node(node, session => session.set('a', 'old'))
  /** Blocks this thread during a request. So Node has not read the Tomcat's messages when the next statement runs. */
  const unheard = (path: string): void => {
    const call = `fetch('http://127.0.0.1:${java.httpPort}/shop${path}', { headers: { cookie: 'JSESSIONID=${visitor.fullId}' } })`
    execFileSync(process.execPath, ['-e', `${call}.then(response => process.exit(Number(!response.ok)))`])
    visitor.fullId = `${visitor.id}.java1`
  }
  return { java, node, visitor, unheard }
}

test.serial('a write that crosses a new route is confirmed, but the Tomcat drops it', async t => {
  const { java, node, visitor, unheard } = await begun(t, 8)
  unheard('/show')
  t.like(await node.sessions.commit(node.sessions.find(visitor.id)!.set('a', 'new')), { outcome: 'met' })
  t.deepEqual([visitor.at(node)?.a, (await visitor.java(java)).a], ['new', 'old'])
})

test.serial('a logout that crosses a new route ends the session in the Tomcat a little later', async t => {
  const { java, node, visitor, unheard } = await begun(t, 8)
  unheard('/show')
  await node.sessions.find(visitor.id)!.invalidate()
  await until(() => visitor.isGoneAt(java))
  t.deepEqual([visitor.at(node), await visitor.java(java)], [undefined, {}])
})

test.serial('with send option 8 Node can read an old value, and after a pause the later write wins', async t => {
  const { java, node, unheard, visitor } = await begun(t, 8)
  // A session of the Tomcat keeps its route.
  visitor.fullId = ''
  await visitor.java(java, '/set?name=userId&value=old')
  await until(() => visitor.at(node)?.userId === 'old')
  unheard('/samples')
  // Long enough to count as a pause on any machine.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_100)
  t.is(visitor.at(node)?.userId, 'old')
  await node.sessions.commit(node.sessions.find(visitor.id)!.set('userId', 'node'))
  await until(() => visitor.at(node)?.cart !== undefined)
  t.deepEqual([visitor.at(node)?.userId, (await visitor.java(java)).userId], ['node', 'node'])
})

test.serial(
  'a write in Node makes the Tomcat forget to send the changes of a running request, but a read does not',
  async t => {
    const { java, node, visitor } = await begun(t, 6)
    await visitor.java(java)
    const upload = async (value: string, meanwhile: () => unknown): Promise<void> => {
      const options = { method: 'POST', headers: { cookie: `JSESSIONID=${visitor.fullId}` }, agent: false }
      const running = request(`http://127.0.0.1:${java.httpPort}/shop/upload?value=${value}`, options)
      running.flushHeaders()
      const [response] = await once(running, 'response')
      await meanwhile()
      running.end()
      await text(response)
    }
    await upload('first', () => node.sessions.find(visitor.id)!.touch())
    await upload('second', () => visitor.node(node, session => session.set('a', 'new')))
    t.like(await visitor.java(java), { a: 'new', upload: 'second' })
    t.deepEqual(visitor.at(node), { a: 'new', upload: 'first' })
    t.deepEqual(errorsOf(java), [])
  },
)

test.serial('a process that did not run for longer than dropTime warns that it may lack changes', async t => {
  const group = await mixedGroup(t, 10)
  await group.tomcat('java1')
  await group.node('node1', { membership: { dropTime: 3_000 } })
  const codes: unknown[] = []
  process.on('warning', warning => codes.push((warning as NodeJS.ErrnoException).code))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3_100)
  await t.notThrowsAsync(until(() => codes.includes('TRIBELINE_TOMCAT_PAUSED')))
})
