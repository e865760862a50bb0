import type { IncomingMessage } from 'node:http'
import type { ExecutionContext } from 'ava'
import { sign } from 'cookie-signature'
import type { RequestSession } from '../../lib/http/index.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import type { SessionMove, SessionOptions } from '../../lib/http/requests/session-options.js'
import { type Answer, BROWSER, httpGet } from '../helpers/http-client.js'
import { inMemory, type SessionPlace } from './session-places.js'

/** One request, in the same form for every framework. */
export interface Visit {
  /** Path and query. */
  readonly url: string
  readonly session: RequestSession
  /** Assigns null to the session, in the framework's way. */
  end(): void
}

/** Returns the body of the reply. A body in pieces is streamed. May throw. */
export type VisitHandler = (visit: Visit) => Reply | Promise<Reply>
export type Reply = string | AsyncIterable<string>

/** A handler throws it, and each adapter makes its framework's redirect from it: one with immutable headers, if there is such a thing. */
export class Redirect extends Error {
  readonly location = 'http://shop.test/home'
}

/** Options that all adapters take alike. */
export type AdapterOptions = Omit<
  SessionOptions<IncomingMessage>,
  'filter' | 'onError' | 'onMoved' | 'passive' | 'readOnly'
> & {
  readonly passive?: RegExp
  readonly filter?: RegExp
  readonly readOnly?: boolean | RegExp | (() => boolean)
  readonly onMoved?: (move: SessionMove) => void
  readonly onError?: (error: unknown) => void
}

/** An adapter under test. */
export interface Adapter {
  readonly name: string
  /** Listens on 127.0.0.1; the port. */
  serve(t: ExecutionContext, options: AdapterOptions, handler: VisitHandler): Promise<number>
}

export const secret = 'keep it to yourself'
export const SID = 'tribeline.sid'

/** A browser with its cookies. */
export class Browser {
  /** The headers that it sends with each request. */
  headers: Readonly<Record<string, string>> = BROWSER
  readonly cookies: Map<string, string>
  readonly #port: number

  constructor(port: number, cookies: Iterable<readonly [string, string]> = []) {
    this.#port = port
    this.cookies = new Map(cookies)
  }

  get(path: string, headers: Record<string, string> = {}): Promise<Answer> {
    return this.at(this.#port, path, headers)
  }

  /** Stores the cookies of a response. */
  keep(set: readonly string[]): void {
    for (const one of set) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(one) ?? []
      if (/; (Max-Age=0|Expires=Thu, 01 Jan 1970)/i.test(one)) this.cookies.delete(name)
      else this.cookies.set(name, value)
    }
  }

  /** Sends a request of the same client to another member. */
  async at(port: number, path: string, headers: Record<string, string> = {}): Promise<Answer> {
    const cookie = [...this.cookies].map(([name, value]) => `${name}=${value}`).join('; ')
    const answer = await httpGet(port, path, { ...this.headers, ...(cookie === '' ? {} : { cookie }), ...headers })
    this.keep(answer.set)
    return answer
  }
}

export const counting: VisitHandler = ({ session }) => {
  session.views = (session.views ?? 0) + 1
  return String(session.views)
}

/** A session cookie, as express-session signs it. */
export function signed(id: string, by: string = secret): [string, string] {
  return [SID, encodeURIComponent(`s:${sign(id, by)}`)]
}

/** The Set-Cookie header of one cookie. */
export function named(set: readonly string[], name: string): string | undefined {
  return set.find(one => one.startsWith(`${name}=`))
}

/** A promise and its key. */
export function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open: () => open() }
}

/** Adds a test. */
export type Register = (title: string, body: (t: ExecutionContext) => Promise<void>) => void

/** The default routing, unless the cluster needs another. */
export function routingOf({ sessions }: SessionHost): 'cookie' | 'tomcat' {
  return sessions.foreignCookie === undefined ? 'cookie' : 'tomcat'
}

/** Tests that every adapter must pass, over real HTTP, wherever the sessions lie. */
export function adapterSuite(test: Register, adapter: Adapter, place: SessionPlace = inMemory): void {
  const check = (title: string, body: (t: ExecutionContext) => Promise<void>): void => {
    test(`${adapter.name}: ${title}`, body)
  }
  const serve: Adapter['serve'] = (t, options, ...rest) =>
    adapter.serve(t, { routing: routingOf(options.cluster as SessionHost), ...options }, ...rest)

  check('a new session can be read and written, and its cookie is sent once', async t => {
    const [cluster] = await place.members(t, 1)
    const browser = new Browser(await serve(t, { cluster, secret }, counting))
    const first = await browser.get('/')
    t.deepEqual([first.status, first.text], [200, '1'])
    if (routingOf(cluster) === 'tomcat')
      t.regex(String(named(first.set, SID)), /=[\dA-F]{32}\.\w+; Path=\/; HttpOnly; SameSite=Lax$/)
    else {
      t.regex(String(named(first.set, SID)), /^tribeline\.sid=s%3A[^;]+; Path=\/; HttpOnly; SameSite=Lax$/)
      t.regex(String(named(first.set, 'tribeline_route')), /^tribeline_route=node1; Path=\/; HttpOnly; SameSite=Lax$/)
    }
    const second = await browser.get('/')
    t.deepEqual([second.text, second.set.length], ['2', 1])
    t.truthy(named(second.set, 'tribeline_seen'), 'the write')
    t.is(cluster.sessions.size, 1)
  })

  check('a thrown redirect carries the cookie, and its changes are stored', async t => {
    const [cluster] = await place.members(t, 1)
    const browser = new Browser(
      await serve(t, { cluster, secret }, visit => {
        const reply = counting(visit)
        if (visit.url === '/away') throw new Redirect()
        return reply
      }),
    )
    const { status, headers } = await browser.get('/away')
    t.deepEqual([status, headers.get('location')], [303, new Redirect().location])
    t.is((await browser.get('/')).text, '2')
  })

  check('an unchanged new session is not stored, and no cookie is sent', async t => {
    const [cluster] = await place.members(t, 1)
    const port = await serve(t, { cluster, secret }, ({ session }) => String(session.views))
    const { text, set } = await new Browser(port).get('/')
    t.deepEqual([text, set, cluster.sessions.size], ['undefined', [], 0])
  })

  check('with saveUninitialized, an unchanged new session is stored', async t => {
    const [cluster] = await place.members(t, 1)
    const options = { cluster, secret, saveUninitialized: true }
    const browser = new Browser(await serve(t, options, () => 'nothing done'))
    t.truthy(named((await browser.get('/')).set, SID))
    t.is(cluster.sessions.size, 1)
    t.deepEqual((await browser.get('/')).set, [])
    t.is(cluster.sessions.size, 1)
  })

  check('rolling renews both cookies with every reply', async t => {
    const [cluster] = await place.members(t, 1)
    const options = { cluster, secret, rolling: true, cookie: { maxAge: 90_000 } }
    const browser = new Browser(await serve(t, options, counting))
    for (const expected of ['1', '2', '3']) {
      const { text, set } = await browser.get('/')
      t.is(text, expected)
      t.regex(String(named(set, SID)), /Max-Age=90/)
      if (routingOf(cluster) === 'cookie') t.regex(String(named(set, 'tribeline_route')), /Max-Age=90/)
    }
    t.is([...cluster.sessions][0]?.maxInactiveInterval, 90)
  })

  check('regenerate gives a new id, keeps the named attributes, and ends the old id', async t => {
    const [cluster] = await place.members(t, 1)
    const port = await serve(t, { cluster, secret }, visit => {
      if (visit.url === '/login') visit.session.regenerate({ keep: ['cart'] }).user = 'ada'
      else if (visit.url === '/begin') Object.assign(visit.session, { cart: [1], secretive: true })
      return JSON.stringify(visit.session)
    })
    const browser = new Browser(port)
    await browser.get('/begin')
    const old = new Map(browser.cookies)
    const { text, set } = await browser.get('/login')
    t.deepEqual(JSON.parse(text), { cart: [1], user: 'ada' })
    t.truthy(named(set, SID))
    t.not(browser.cookies.get(SID), old.get(SID))
    t.is((await new Browser(port, old).get('/')).text, '{}')
    t.is((await browser.get('/')).text, text)
    t.is(cluster.sessions.size, 1)
  })

  check('regenerate({ keep: true }) keeps all attributes under a new id', async t => {
    const [cluster] = await place.members(t, 1)
    const port = await serve(t, { cluster, secret }, visit => {
      if (visit.url === '/login') visit.session.regenerate({ keep: true }).user = 'ada'
      return counting(visit)
    })
    const browser = new Browser(port)
    await browser.get('/')
    const old = new Map(browser.cookies)
    const { text, set } = await browser.get('/login')
    t.is(text, '2')
    t.truthy(named(set, SID))
    t.not(browser.cookies.get(SID), old.get(SID))
    t.is((await browser.get('/')).text, '3')
    t.is((await new Browser(port, old).get('/')).text, '1')
    t.is([...cluster.sessions].find(session => session.has('user'))?.get('views'), 3)
  })

  check('assigning null ends the session on all members and removes its cookie', async t => {
    const [cluster, other] = await place.members(t, 2)
    const port = await serve(t, { cluster, secret }, visit => {
      if (visit.url !== '/logout') return counting(visit)
      visit.end()
      return 'bye'
    })
    const browser = new Browser(port)
    await browser.get('/')
    const old = new Map(browser.cookies)
    const { text, set } = await browser.get('/logout')
    t.is(text, 'bye')
    t.regex(String(named(set, SID)), /^tribeline\.sid=; Max-Age=0/)
    t.deepEqual([cluster.sessions.size, other.sessions.size], [0, 0])
    t.is((await new Browser(port, old).get('/')).text, '1')
    t.deepEqual((await new Browser(port).get('/logout')).set, [], 'who has no session has none to forget')
  })

  check('eight parallel requests each write an attribute, and all eight stay', async t => {
    const [cluster] = await place.members(t, 1)
    const all = gate()
    let inside = 0
    const port = await serve(t, { cluster, secret }, async visit => {
      if (visit.url === '/') return counting(visit)
      const name = visit.url.slice(1)
      void visit.session.views
      if (++inside === 8) all.open()
      await all.opened
      visit.session[name] = name
      return ''
    })
    const browser = new Browser(port)
    await browser.get('/')
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
    await Promise.all(names.map(name => browser.get(`/${name}`)))
    t.deepEqual([...cluster.sessions][0]?.names().sort(), [...names, 'views'])
  })

  check('a session that ends during a slow request stays ended', async t => {
    const [cluster] = await place.members(t, 1)
    const { discarded } = cluster.sessions.stats()
    const inside = gate()
    const goOn = gate()
    const port = await serve(t, { cluster, secret }, async visit => {
      if (visit.url === '/logout') visit.end()
      else counting(visit)
      if (visit.url !== '/slow') return ''
      inside.open()
      await goOn.opened
      visit.session.late = true
      return 'late'
    })
    const browser = new Browser(port)
    await browser.get('/')
    const slow = new Browser(port, browser.cookies).get('/slow')
    await inside.opened
    await browser.get('/logout')
    goOn.open()
    const { text, set } = await slow
    t.deepEqual([text, set], ['late', []])
    t.is(cluster.sessions.size, 0)
    t.is(cluster.sessions.stats().discarded, discarded + 1)
  })

  check('a slow changeId keeps what it has seen, and gets nothing that followed a new id', async t => {
    const [cluster] = await place.members(t, 1)
    const [inside, goOn] = [gate(), gate()]
    const port = await serve(t, { cluster, secret }, async ({ url, session }) => {
      if (url === '/slow') inside.open()
      if (url === '/slow') await goOn.opened
      if (url === '/slow' || url === '/user') await session.changeId()
      if (url !== '/') session[url.slice(1)] = true
      return session.names().sort().join()
    })
    const browser = new Browser(port)
    await browser.get('/cart')
    const stranger = new Browser(port, browser.cookies)
    const slow = stranger.get('/slow')
    await inside.opened
    await browser.get('/user')
    goOn.open()
    await slow
    t.deepEqual([(await stranger.get('/')).text, (await browser.get('/')).text], ['cart,slow', 'cart,user'])
  })

  check('if a handler throws, the client gets an error and earlier changes to the session are kept', async t => {
    const [cluster] = await place.members(t, 1)
    const port = await serve(t, { cluster, secret }, async visit => {
      const text = await counting(visit)
      if (visit.url === '/fail') throw new Error('as it should')
      return text
    })
    const browser = new Browser(port)
    const failed = await browser.get('/fail')
    t.is(failed.status, 500)
    t.truthy(named(failed.set, SID))
    t.is((await browser.get('/')).text, '2')
  })

  check('a streamed reply sends the cookie of a session that began before the headers', async t => {
    const [cluster] = await place.members(t, 1)
    async function* pieces(session: RequestSession): AsyncIterable<string> {
      yield 'one '
      session.late = true
      yield 'two'
    }
    const port = await serve(t, { cluster, secret }, visit => {
      counting(visit)
      return pieces(visit.session)
    })
    const browser = new Browser(port)
    const { text, set } = await browser.get('/')
    t.is(text, 'one two')
    t.truthy(named(set, SID))
    const [session] = cluster.sessions
    t.is(session?.get('views'), 1)
    t.is(session?.get('late'), true)
  })

  check(
    'a session that begins after the headers breaks the response and goes to onError, because its cookie cannot be sent',
    async t => {
      const [cluster] = await place.members(t, 1)
      const errors: unknown[] = []
      async function* pieces(visit: Visit): AsyncIterable<string> {
        yield 'one '
        counting(visit)
        yield 'two'
      }
      const port = await serve(t, { cluster, secret, onError: error => errors.push(error) }, visit => pieces(visit))
      await t.throwsAsync(new Browser(port).get('/'), { code: 'ECONNRESET' })
      t.regex(String(errors[0]), /after the headers were sent/)
      t.is(errors.length, 1)
      t.is(cluster.sessions.size, 0)
    },
  )

  check('a login after the headers breaks the response, and the client keeps its session', async t => {
    const [cluster] = await place.members(t, 1)
    const errors: unknown[] = []
    async function* pieces({ url, session }: Visit): AsyncIterable<string> {
      yield 'one '
      await session.login('ann', url === '/login' ? {} : { keep: [] }).catch(() => {})
      yield 'two'
    }
    const handler: VisitHandler = visit => (visit.url.startsWith('/login') ? pieces(visit) : counting(visit))
    const browser = new Browser(await serve(t, { cluster, secret, onError: error => errors.push(error) }, handler))
    await browser.get('/')
    for (const path of ['/login', '/login-anew']) await t.throwsAsync(browser.get(path), { code: 'ECONNRESET' })
    t.regex(String(errors), /cannot get a new id after the headers were sent/)
    t.is((await browser.get('/')).text, '2')
  })

  for (const end of ['invalidate', 'regenerate'] as const) {
    check(
      `after ${end}, the request sees an empty session through the old object too, and can begin a new one`,
      async t => {
        const [cluster] = await place.members(t, 1)
        const port = await serve(t, { cluster, secret }, ({ url, session }) => {
          if (url === '/fill') session.cart = 'tea'
          if (url === '/end') session[end]()
          const seen = JSON.stringify([session.cart, session.has('cart'), session.principal, { ...session }])
          if (url === '/end') session.flash = 'bye'
          return seen
        })
        const browser = new Browser(port)
        await browser.get('/fill')
        t.is((await browser.get('/end')).text, '[null,false,null,{}]')
        t.is((await browser.get('/')).text, '[null,false,null,{"flash":"bye"}]')
      },
    )
  }

  check(
    'the old session object still writes after reload and in a callback of regenerate, and can log out twice',
    async t => {
      const [cluster] = await place.members(t, 1)
      const port = await serve(t, { cluster, secret }, async ({ url, session }) => {
        if (url === '/reload') await session.reload()
        if (url === '/regenerate') await new Promise(resolve => session.regenerate(resolve))
        if (url === '/end') {
          session.invalidate()
          await session.logout()
        }
        if (url !== '/') session.last = url
        return String(session.last)
      })
      const browser = new Browser(port)
      for (const path of ['/first', '/reload', '/regenerate', '/end']) {
        await browser.get(path)
        t.is((await browser.get('/')).text, path)
      }
    },
  )

  check('if an attribute cannot be encoded, onError gets the error and the client status 500', async t => {
    const [cluster] = await place.members(t, 1)
    const errors: unknown[] = []
    const port = await serve(t, { cluster, secret, onError: error => errors.push(error) }, ({ session }) => {
      session.bad = unreadable
      return 'sent'
    })
    const { status, text } = await new Browser(port).get('/')
    t.deepEqual([status, text], [500, ''])
    t.regex(String(errors[0]), /cannot be read/)
    t.is(cluster.sessions.size, 0)
  })

  check('a request has no session if the filter excludes it or its path is outside the cookie path', async t => {
    const [cluster] = await place.members(t, 1)
    const options = { cluster, secret, filter: /\.css$/, cookie: { path: '/app' } }
    const port = await serve(t, options, ({ session }) => {
      if (session === undefined) return 'none'
      session.views = 1
      return 'some'
    })
    const browser = new Browser(port)
    for (const path of ['/app/a.css', '/app/a.css?b', '/', '/apple', '/ap']) {
      const { text, set } = await browser.get(path)
      t.deepEqual([text, set], ['none', []], path)
    }
    t.is((await browser.get('/app/a')).text, 'some')
  })

  check('X-Forwarded-Proto makes the cookie Secure, unless the option secure says otherwise', async t => {
    const [cluster] = await place.members(t, 1)
    const table: [Partial<AdapterOptions>, string, boolean][] = [
      [{}, 'https', true],
      [{}, 'HTTPS, http', true],
      [{}, 'http, https', false],
      [{}, 'http', false],
      [{ cookie: { secure: true } }, 'http', true],
      [{ cookie: { secure: false } }, 'https', false],
    ]
    for (const [options, proto, isSecure] of table) {
      const port = await serve(t, { cluster, secret, ...options }, counting)
      const { set } = await new Browser(port).get('/', { 'x-forwarded-proto': proto })
      t.is(/; Secure/.test(String(named(set, SID))), isSecure, JSON.stringify([options, proto]))
    }
  })

  check('unsigned, forged and oversized cookies lead to no session', async t => {
    const [cluster] = await place.members(t, 1)
    const { id } = cluster.sessions.create({ attributes: [['views', 100]] })
    const port = await serve(t, { cluster, secret }, ({ session }) => String(session.views))
    const text = async (value: string): Promise<string> => (await new Browser(port, [[SID, value]]).get('/')).text
    t.is(await text(signed(id)[1]), '100')
    const forged = [id, `s:${id}`, `s:${id}.`, `s:${id}.${'a'.repeat(43)}`, `s:${'a'.repeat(5_000)}.b`, 's%', '']
    for (const value of forged) t.is(await text(encodeURIComponent(value)), 'undefined', value.slice(0, 100))
    t.is(await text(signed(id, 'guessed')[1]), 'undefined')
    t.is(await text(signed('a'.repeat(4_000))[1]), 'undefined')
    t.is(await text('s%3A%ZZ'), 'undefined', 'badly encoded')
    t.is(cluster.sessions.size, 1)
  })

  check('a cookie signed with an older secret of the list is accepted', async t => {
    const [cluster] = await place.members(t, 1)
    const { id } = cluster.sessions.create({ attributes: [['views', 1]] })
    const port = await serve(t, { cluster, secret: ['new', 'old'] }, counting)
    t.is((await new Browser(port, [signed(id, 'old')]).get('/')).text, '2')
    t.is((await new Browser(port, [signed(id, 'new')]).get('/')).text, '3')
  })

  check('a request to another member finds the session, and the route cookie then names that member', async t => {
    const [a, b] = await place.members(t, 2)
    const browser = new Browser(await serve(t, { cluster: a, secret }, counting))
    await browser.get('/')
    const moved = new Browser(await serve(t, { cluster: b, secret }, counting), browser.cookies)
    const { text, set } = await moved.get('/')
    t.deepEqual([text, set.length], ['2', 2])
    t.truthy(named(set, 'tribeline_route')?.startsWith('tribeline_route=node2'))
  })

  check('after save, other members have the changes before the reply is sent', async t => {
    const [cluster, other] = await place.members(t, 2)
    let seen: unknown
    const port = await serve(t, { cluster, secret }, async ({ session }) => {
      session.views = 7
      await session.save()
      await other.sessions.load?.(session.id)
      seen = other.sessions.find(session.id)?.get('views')
      return ''
    })
    t.truthy(named((await new Browser(port).get('/')).set, SID))
    t.is(seen, 7)
  })
}

/** A value that cannot be encoded. */
export const unreadable = {
  get value(): never {
    throw new Error('cannot be read')
  },
}

/** One turn of the event loop. */
export const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))
