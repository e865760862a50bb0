import test, { type ExecutionContext } from 'ava'
import { SessionOvertakenError, SessionUnavailableError } from '../../lib/base/errors.js'
import type { DeltaManager } from '../../lib/sessions/session/delta-manager.js'
import { oneManager } from '../helpers/session-managers.js'
import { stallingMember } from '../helpers/stalling-member.js'
import { Browser, counting, gate, secret, signed, turn, unreadable } from './adapter-suite.js'
import { adapters } from './adapters.js'

/** What requests wait for, and what they write. Only a store made for tests can show that. */
for (const adapter of adapters) {
  const check = (title: string, body: (t: ExecutionContext) => Promise<void>): void => {
    test(`${adapter.name}: ${title}`, body)
  }
  const { serve } = adapter

  check('a request that only reads keeps the session alive and writes nothing', async t => {
    const cluster = oneManager()
    const { id } = cluster.sessions.create({ attributes: [['list', [1, 2]]] })
    const { store } = cluster
    const written = store.written.length
    const port = await serve(t, { cluster, secret }, ({ session }) => String(session.list))
    t.is((await new Browser(port, [signed(id)]).get('/')).text, '1,2')
    t.deepEqual([store.written.length, store.touches], [written, 1])
  })

  check('the reply is sent after other members have acknowledged the write', async t => {
    const cluster = oneManager()
    cluster.store.outcome = undefined
    const port = await serve(t, { cluster, secret }, counting)
    let answered = false
    const answer = new Browser(port).get('/').then(({ text }) => {
      answered = true
      return text
    })
    while (cluster.store.sends.length === 0) await turn()
    for (let turns = 0; turns < 20; turns++) await turn()
    t.false(answered)
    cluster.store.sends.at(-1)?.settled?.({ outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] })
    t.is(await answer, '1')
  })

  check('after a stall, requests wait until this member has caught up', async t => {
    const cluster = stallingMember()
    let handled = 0
    const port = await serve(t, { cluster, secret }, visit => {
      handled++
      return counting(visit)
    })
    const { id } = cluster.sessions.create({ attributes: [['views', 1]] })
    cluster.stallWhile(elsewhere => add(elsewhere, id, 4))
    const answer = new Browser(port, [signed(id)]).get('/')
    for (let turns = 0; turns < 20; turns++) await turn()
    t.is(handled, 0)
    cluster.catchUp()
    t.is((await answer).text, '6')
  })

  check('a request that was interrupted by a stall fails if another member changed the session meanwhile', async t => {
    for (const kind of ['faster', 'idle'] as const) {
      const cluster = stallingMember()
      const inside = gate()
      const goOn = gate()
      const errors: unknown[] = []
      const port = await serve(t, { cluster, secret, onError: error => errors.push(error) }, async visit => {
        const text = await counting(visit)
        inside.open()
        await goOn.opened
        return text
      })
      const { id } = cluster.sessions.create({ attributes: [['views', 1]] })
      const answer = new Browser(port, [signed(id)]).get('/')
      await inside.opened
      cluster.stallWhile(elsewhere => (kind === 'faster' ? add(elsewhere, id, 4) : undefined))
      goOn.open()
      for (let turns = 0; turns < 5; turns++) await turn()
      t.is(cluster.elsewhere.find(id)?.get('views'), kind === 'faster' ? 5 : 1, 'it waits')
      cluster.catchUp()
      const { status, text, headers } = await answer
      const views = cluster.elsewhere.find(id)?.get('views')
      if (kind === 'faster') t.deepEqual([status, text, headers.get('retry-after'), views], [503, '', '0', 5])
      else t.deepEqual([status, text, views], [200, '2', 2])
      t.is(errors.length, kind === 'faster' ? 1 : 0)
      t.true(errors.every(error => error instanceof SessionOvertakenError))
    }
  })

  check('a request gets 503 if this member does not catch up, and the next one is served when it has', async t => {
    const cluster = stallingMember()
    const port = await serve(t, { cluster, secret }, counting)
    const browser = new Browser(port, [signed(cluster.sessions.create({ attributes: [['views', 1]] }).id)])
    cluster.stallWhile(() => {})
    const { status, headers } = await cluster.stayBehind(browser.get('/'))
    t.deepEqual([status, headers.get('retry-after')], [503, '1'])
    cluster.catchUp()
    t.is((await browser.get('/')).text, '2')
  })

  for (const [url, expected] of [
    ['/reads', 200],
    ['/writes', 503],
    ['/saves', 503],
  ] as const) {
    check(`a running request that ${url.slice(1)} gets ${expected} if this member does not catch up`, async t => {
      const cluster = stallingMember()
      const errors: unknown[] = []
      const port = await serve(t, { cluster, secret, onError: error => errors.push(error) }, async ({ session }) => {
        const views = Number(session.views)
        cluster.stallWhile(() => {})
        if (url !== '/reads') session.views = views + 1
        if (url === '/saves') await t.throwsAsync(session.save(), { instanceOf: SessionUnavailableError })
        return 'done'
      })
      const { id } = cluster.sessions.create({ attributes: [['views', 1]] })
      const { status } = await cluster.stayBehind(new Browser(port, [signed(id)]).get(url))
      t.deepEqual([status, cluster.sessions.find(id)?.get('views')], [expected, 1])
      t.is(errors.length, expected === 503 ? 1 : 0)
    })
  }

  check('a change is written if another request blocks the event loop just when this member has caught up', async t => {
    const cluster = stallingMember()
    const inside = gate()
    const port = await serve(t, { cluster, secret }, async visit => {
      const text = await counting(visit)
      cluster.stallWhile(() => {})
      inside.open()
      return text
    })
    const { id } = cluster.sessions.create({ attributes: [['views', 1]] })
    const answer = new Browser(port, [signed(id)]).get('/')
    await inside.opened
    await turn()
    cluster.catchUp()
    // This runs after the promises of the waiting request, and before the request goes on.
    process.nextTick(() => cluster.stallWhile(() => {}))
    await turn()
    cluster.catchUp()
    t.is((await answer).text, '2')
    t.is(cluster.elsewhere.find(id)?.get('views'), 2)
  })

  check(
    'a save that nobody awaits ends no process: too few receipts are an event, what cannot be stored is reported',
    async t => {
      const cluster = oneManager({ onShortfall: 'throw' })
      const errors: unknown[] = []
      let shortfalls = 0
      cluster.sessions.on('shortfall', () => shortfalls++)
      cluster.store.outcome = 'short'
      const port = await serve(t, { cluster, secret, onError: error => errors.push(error) }, ({ url, session }) => {
        session.value = url === '/good' ? 1 : unreadable
        void session.save()
        if (url === '/good') session.changeId()
        return 'sent'
      })
      t.is((await new Browser(port).get('/good')).status, 503, 'the new id is not confirmed either')
      t.deepEqual([shortfalls > 0, errors.length], [true, 0])
      t.is((await new Browser(port).get('/bad')).status, 500)
      t.is(errors.join(), 'SessionValueError: The session attribute "value" cannot be stored: cannot be read')
    },
  )
}

function add(sessions: DeltaManager, id: string, by: number): void {
  const session = sessions.find(id)
  if (session !== undefined) sessions.commit(session.set('views', Number(session.get('views')) + by))
}
