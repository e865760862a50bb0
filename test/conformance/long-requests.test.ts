import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import { type RunningUse, startUse } from '../../lib/http/requests/use/running-accesses.js'
import { oneManager } from '../helpers/session-managers.js'
import { Browser, secret, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { type Bag, libraries } from './session-libraries.js'

type Member = ReturnType<typeof oneManager>

/** Lets more time pass than a session lives unused. It does so in steps, and the session must be used in each. */
async function takeLong({ clock, store }: Member): Promise<void> {
  for (let step = 0; step < 4; step++) {
    const used = store.touches
    clock.nowMs += 40_000
    while (store.touches === used) await pause(10)
  }
}

for (const { name, serve } of libraries) {
  test(`${name}: a session outlives a request that takes longer than its life`, async t => {
    const cluster = oneManager({ maxInactiveInterval: 60 })
    const handler = async (url: string, bag: Bag): Promise<undefined> => {
      if (url === '/long') await takeLong(cluster)
      bag.n = Number(bag.n ?? 0) + 1
    }
    // By default koa-session gives a session one day.
    const port = await serve(t, cluster, handler, name === 'koa-session' ? { maxAge: 60_000 } : {})
    const browser = new Browser(port)
    await browser.get('/')
    t.like(JSON.parse((await browser.get('/long')).text), { n: 2 })
    t.like(JSON.parse((await browser.get('/')).text), { n: 3 })
    cluster.clock.nowMs += 100_000
    t.like(JSON.parse((await browser.get('/')).text), { n: 1 })
  })
}

for (const { name, serve } of adapters) {
  for (const isRead of [true, false]) {
    const when = isRead ? 'is read first' : 'is read last'
    test(`${name}: a session that ${when} outlives a request that takes longer than its life`, async t => {
      const cluster = oneManager({ maxInactiveInterval: 60 })
      const handler: VisitHandler = async visit => {
        if (visit.url === '/long') {
          if (isRead) t.is(visit.session.n, 1)
          await takeLong(cluster)
        }
        visit.session.n = (visit.session.n ?? 0) + 1
        return String(visit.session.n)
      }
      const browser = new Browser(await serve(t, { cluster, secret }, handler))
      await browser.get('/')
      t.is((await browser.get('/long')).text, '2')
      t.is((await browser.get('/')).text, '3')
      cluster.clock.nowMs += 70_000
      t.is((await browser.get('/')).text, '1', 'no request runs any more')
    })
  }
}

test('a request stops keeping its session alive when its client disconnects', async t => {
  const served: string[] = []
  const use = (name: string, turns: number): RunningUse => ({
    runningAt: -1,
    keepAlive: () => served.push(name) < turns,
  })
  startUse(use('gone', 1))
  startUse(use('running', 4))
  while (served.length < 4) await pause(10)
  // Their order changes when a request of another test ends.
  t.deepEqual(served.sort(), ['gone', 'running', 'running', 'running'])
})
