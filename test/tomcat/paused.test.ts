import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { mixedGroup, Visitor } from './mixed-group.js'

/** Tomcat drops an encrypted message that is older than 10 s. */
const PAUSE_MS = 11_500

test('a paused Tomcat with encryption loses no logout and no write, and keeps the newer of two values', async t => {
  const group = await mixedGroup(t, 10, 'static')
  const java = await group.tomcat('java1')
  const patient = { membership: { dropTime: 60_000 } }
  const [one, two] = [await group.node('node1', patient), await group.node('node2', patient)]
  // There are more writers than connections to the Tomcat, so some writes wait behind others.
  const visitors = Array.from({ length: 40 }, () => new Visitor())
  for (const visitor of visitors) await visitor.java(java, '/set?name=a&value=first')
  const [leaving, writing] = [0, 1].map(half => visitors.filter((_, at) => at % 2 === half)) as [Visitor[], Visitor[]]

  process.kill(java.pid!, 'SIGSTOP')
  const changes = visitors.map(visitor =>
    leaving.includes(visitor)
      ? one.sessions.find(visitor.id)!.invalidate({ copies: 'all' })
      : one.sessions.commit(one.sessions.find(visitor.id)!.set('a', 'older').set('b', 'kept'), { copies: 'all' }),
  )
  await delay(PAUSE_MS - 1_000)
  changes.push(
    ...writing.map(({ id }) => two.sessions.commit(two.sessions.find(id)!.set('a', 'newer'), { copies: 'all' })),
  )
  await delay(1_000)
  process.kill(java.pid!, 'SIGCONT')
  await Promise.all(changes)

  for (const visitor of leaving) t.deepEqual(await visitor.java(java), {})
  for (const visitor of writing) t.like(await visitor.java(java), { a: 'newer', b: 'kept' })
})
