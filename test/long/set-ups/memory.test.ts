import test from 'ava'
import { SessionUnavailableError } from '../../../lib/base/errors.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { Browser, routingOf, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { logIn, usersAt } from '../../conformance/backend-suite.js'
import { cartAt, frontEndsOf } from '../../conformance/front-ends.js'
import type { Group } from '../../conformance/set-ups.js'
import { EMBEDDED, TOMCAT } from '../../conformance/set-ups.js'

const warnings: string[] = []
process.on('warning', ({ code, message }: NodeJS.ErrnoException) => {
  if (code === 'TRIBELINE_SESSION_LIMIT') warnings.push(message)
})

/** Begins sessions one after the other, with ids as a session library chooses them. Returns those that were not refused. */
async function crawl(group: Group, count: number, bytes = 10): Promise<string[]> {
  const [{ sessions }] = group.web
  const ids: string[] = []
  for (let n = 0; n < count; n++) {
    try {
      ids.push(sessions.create({ id: `crawler-${n * 7_919}`, attributes: [['token', 'x'.repeat(bytes)]] }).id)
    } catch (error) {
      if (!(error instanceof SessionUnavailableError)) throw error
    }
    await group.elapse(20)
  }
  return ids
}

function mostOwned({ all }: Group): number {
  const running = all.filter(({ state }) => state === 'ready')
  return Math.max(...running.map(member => member.sessions.size - (member.stats().placement?.cached ?? 0)))
}

acrossSetUps(test.serial, [...EMBEDDED, TOMCAT], (test, setUp) => {
  test(`${setUp.name}: memory: at the limit new sessions get 503, and existing ones go on`, async t => {
    const group = await setUp.start(t, { sessions: { maxActiveSessions: 30 } })
    const [a] = group.web
    const visitors = await Promise.all(
      frontEndsOf(a).map(async front => ({ front, port: await front.serve(t, a), browser: new Browser(0) })),
    )
    for (const { browser, port } of visitors) await group.settled(cartAt(browser, port, '/?cart=old'))
    warnings.length = 0
    const ids = await crawl(group, 400)
    t.is(mostOwned(group), 30)
    for (const { front, browser, port } of visitors) {
      t.is(await group.settled(cartAt(new Browser(0), port, '/?cart=new')), '503', front.name)
      t.is(await group.settled(cartAt(browser, port, '/?cart=new')), 'new', front.name)
    }
    t.true(warnings.length >= 1 && warnings.length <= group.all.length, 'one warning for each member at most')
    t.regex(warnings[0] ?? '', /maxActiveSessions \(30\)/)
    const { browser, port } = visitors[0]!
    const renews = await adapters[0]!.serve(t, { cluster: a, secret, routing: routingOf(a) }, ({ session }) =>
      JSON.stringify({ cart: session.regenerate(['cart']).cart }),
    )
    t.is(await group.settled(cartAt(browser, renews)), 'new', 'a session can still be regenerated')
    for (const id of ids) await group.settled(a.users.end(id))
    await group.elapse(100)
    t.is(await group.settled(cartAt(new Browser(0), port, '/?cart=new')), 'new', 'there is room again')
  })

  test(`${setUp.name}: memory: the limit in bytes holds`, async t => {
    const group = await setUp.start(t, { sessions: { maxMemoryBytes: 500_000 } })
    await crawl(group, 150, 20_000)
    t.true(mostOwned(group) >= 15 && mostOwned(group) <= 25, `${mostOwned(group)} sessions of 20 kB`)
  })

  test(`${setUp.name}: memory: the oldest anonymous sessions make room`, async t => {
    const group = await setUp.start(t, {
      sessions: { maxActiveSessions: 30, isAnonymous: session => session.principal === undefined },
    })
    const [a, , c] = group.web
    await logIn(group, a, ['one', 'two', 'three'])
    const ids = await crawl(group, 400)
    t.is(ids.length, 400)
    t.true(mostOwned(group) <= 30, `${mostOwned(group)} sessions`)
    t.deepEqual(await usersAt(group, c, ['one', 'two', 'three']), ['ann'])
    const left = new Set(await group.settled(c.sessions.scan('crawler')))
    t.true(ids.slice(-20).every(id => left.has(id)))
    t.false(ids.slice(0, 200).some(id => left.has(id)))
  })

  test(`${setUp.name}: memory: a limit drops no session that is handed over or restored`, async t => {
    const sessions = { maxActiveSessions: -1, isAnonymous: () => true }
    const group = await setUp.start(t, { sessions })
    const ids = Array.from({ length: 40 }, (_, n) => `session-${n}`)
    await logIn(group, group.web[0], ids)
    sessions.maxActiveSessions = 3
    for (const member of group.all) {
      await group.settled(member.drain({ graceMs: 0, handOverTimeoutMs: 30_000 }))
      group.kill(member)
      await group.settled(group.join(member.name))
    }
    await group.elapse(5_000)
    t.deepEqual(await usersAt(group, group.web[2], ids), ['ann'])
  })
})
