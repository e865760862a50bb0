import test from 'ava'
import type { RequestSession } from '../../lib/http/index.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import { Browser, SID, secret, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'

/** Calls a method with a callback, as one made for express-session does. */
function called(method: (callback: (error?: unknown) => void) => unknown): Promise<unknown> {
  return new Promise(resolve => method(error => resolve(error)))
}

for (const { name, serve } of adapters) {
  test(`${name}: regenerate and save call their callbacks, and the old session object stays readable`, async t => {
    const cluster = oneManager()
    const handler: VisitHandler = async visit => {
      if (visit.url === '/first') visit.session.cart = ['apples']
      if (visit.url === '/login') {
        const before: RequestSession = visit.session
        t.is(await called(done => before.regenerate(done)), undefined)
        t.false(visit.session === before)
        t.is(visit.session.cart, undefined)
        Object.assign(visit.session, before, { user: 'ann' })
        t.is(await called(done => visit.session.save(done)), undefined)
      }
      return JSON.stringify(visit.session)
    }
    const browser = new Browser(await serve(t, { cluster, secret }, handler))
    await browser.get('/first')
    const id = browser.cookies.get(SID)
    t.is((await browser.get('/login')).text, '{"cart":["apples"],"user":"ann"}')
    t.not(browser.cookies.get(SID), id)
    t.is((await browser.get('/')).text, '{"cart":["apples"],"user":"ann"}')
    t.is(cluster.sessions.size, 1)
  })

  test(`${name}: regenerate keeps the attributes in a list, with a callback or without`, async t => {
    const handler: VisitHandler = async visit => {
      if (visit.url === '/first') Object.assign(visit.session, { a: 1, b: 2, c: 3 })
      if (visit.url === '/some') await visit.session.regenerate(['a', 'b', 'none'])
      if (visit.url === '/one') t.is(await called(done => visit.session.regenerate(['a'], done)), undefined)
      return JSON.stringify(visit.session)
    }
    const browser = new Browser(await serve(t, { cluster: oneManager(), secret }, handler))
    await browser.get('/first')
    t.is((await browser.get('/some')).text, '{"a":1,"b":2}')
    t.is((await browser.get('/one')).text, '{"a":1}')
  })

  test(`${name}: destroy ends the session, calls its callback and leaves the request without a session`, async t => {
    const cluster = oneManager()
    const handler: VisitHandler = async visit => {
      if (visit.url === '/first') visit.session.n = 1
      if (visit.url === '/again') {
        const { session } = visit
        t.is(await called(done => session.destroy(done)), undefined)
        t.is(await called(done => session.destroy(done)), undefined)
        t.is(session.n, 1)
      }
      if (visit.url === '/promise') await visit.session.destroy()
      return String(visit.session === undefined)
    }
    const browser = new Browser(await serve(t, { cluster, secret }, handler))
    for (const path of ['/again', '/promise']) {
      await browser.get('/first')
      t.is((await browser.get(path)).text, 'true')
      t.false(browser.cookies.has(SID))
      t.is(cluster.sessions.size, 0)
    }
  })

  test(`${name}: reload shows the writes of other requests and drops unsaved changes`, async t => {
    const [one, two] = twoManagers()
    const handler: VisitHandler = async visit => {
      const before = visit.session
      if (visit.url === '/first') before.n = 1
      if (visit.url === '/reload') {
        const other = two.sessions.find(before.id)!
        two.sessions.commit(other.set('n', 2))
        before.mine = 1
        t.is(await called(done => before.reload(done)), undefined)
      }
      if (visit.url === '/ended') {
        two.sessions.find(before.id)?.invalidate()
        t.like(await called(done => before.reload(done)), { code: 'SESSION_INVALID' })
        t.is(await called(done => before.save(done)), undefined)
        t.is(await called(done => before.touch(done)), undefined)
        t.is(await called(done => before.regenerate(done)), undefined)
      }
      return JSON.stringify(visit.session)
    }
    const browser = new Browser(await serve(t, { cluster: one, secret }, handler))
    await browser.get('/first')
    t.is((await browser.get('/reload')).text, '{"n":2}')
    t.is((await browser.get('/')).text, '{"n":2}')
    t.is((await browser.get('/ended')).text, '{}')
  })

  test(`${name}: a read-only request that changes the session gets the error in its callback`, async t => {
    const handler: VisitHandler = async ({ url, session }) => {
      if (url === '/first') session.n = 1
      else {
        t.like(await called(done => session.regenerate(done)), { code: 'SESSION_READ_ONLY' })
        t.like(await called(done => session.destroy(done)), { code: 'SESSION_READ_ONLY' })
      }
      return String(session.n)
    }
    const browser = new Browser(await serve(t, { cluster: oneManager(), secret, readOnly: /look/ }, handler))
    await browser.get('/first')
    t.is((await browser.get('/look')).text, '1')
    t.is((await browser.get('/look')).text, '1')
  })

  test(`${name}: an attribute may have the name of one of the session’s own properties`, async t => {
    const cluster = oneManager()
    const names = ['cookie', 'destroy', 'reload', 'key', 'epoch', 'stored', 'reserved', 'pendingDelta']
    const handler: VisitHandler = async ({ url, session }) => {
      if (url === '/members') {
        t.deepEqual([typeof session.destroy, typeof session.reload, session.epoch], ['function', 'function', undefined])
        for (const [value, name] of names.entries()) session[name] = value
      }
      if (url === '/managers') {
        // The manager needs some of these names itself.
        session.more = 1
        cluster.sessions.commit(session)
        t.is(cluster.sessions.find(session.id)?.get('more'), 1)
      }
      if (url === '/delete') for (const name of names) t.true(delete session[name])
      if (url === '/end') cluster.sessions.invalidate(session)
      return JSON.stringify(names.map(name => session.get(name)))
    }
    const browser = new Browser(await serve(t, { cluster, secret }, handler))
    const all = JSON.stringify(names.map((_, value) => value))
    t.is((await browser.get('/members')).text, all)
    t.is((await browser.get('/')).text, all)
    t.is((await browser.get('/managers')).text, all)
    const [session] = cluster.sessions
    t.is(typeof session?.key, 'string')
    t.is(session?.epoch, 0)
    t.is((await browser.get('/delete')).text, JSON.stringify(names.map(() => null)))
    await browser.get('/end')
    t.is(cluster.sessions.size, 0)
  })
}
