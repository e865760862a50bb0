import { createServer, type Server } from 'node:http'
import { createRequire } from 'node:module'
import fastifyCookie from '@fastify/cookie'
import test from 'ava'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import fastify, { type FastifyPluginCallback, type FastifyRequest } from 'fastify'
import sinon from 'sinon'
import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { routeCookie, TribelineStore } from '../../../lib/http/express.js'
import dropIn from '../../../lib/http/express-session.js'
import * as onFastify from '../../../lib/http/fastify.js'
import { clusterSession } from '../../../lib/http/index.js'
import type { Cluster } from '../../../lib/index.js'
import { EMBEDDED, EXTERNAL, type Group } from '../../conformance/set-ups.js'
import { sampleOf } from '../../helpers/seed.js'
import { LEASE_MS } from '../../simulation/external/memory-database.js'
import { get, type HttpResponse, type Jar, send } from '../../simulation/http/memory-http.js'

// Its types would add `session` to the requests of all other tests.
const fastifySession: FastifyPluginCallback<Record<string, unknown>> = createRequire(import.meta.url)(
  '@fastify/session',
)
const secret = 'thirty-two characters at the very least'
const LIFETIME_MS = 60_000
const cookie = { maxAge: LIFETIME_MS }

type Middleware = (cluster: Cluster, options?: { name?: string; secret?: string; maxLifetime?: number }) => unknown

const MIDDLEWARE: Record<string, Middleware> = {
  clusterSession: (cluster, options) => clusterSession({ cluster, secret, cookie, passive: /^\/poll/, ...options }),
  'tribeline/express-session': (cluster, options) =>
    dropIn({ cluster, secret, cookie, saveUninitialized: false, ...options }),
  'express-session with routeCookie': (cluster, { maxLifetime = 0, ...options } = {}) => [
    routeCookie({ cluster, secret, ...options }),
    expressSession({
      secret,
      cookie,
      store: new TribelineStore({ cluster, maxLifetime }),
      resave: false,
      saveUninitialized: false,
      ...options,
    }),
  ],
}

/** `/login/NAME`, `/logout`, two kinds of poll, and `/`, which shows the user. `before` runs when the session is loaded. */
function site(
  name: string,
  cluster: Cluster,
  options?: Parameters<Middleware>[1],
  before: RequestHandler[] = [],
): Server {
  const app = express().use(MIDDLEWARE[name]!(cluster, options) as RequestHandler, before)
  const hasOption = name === 'clusterSession'
  app.get('/login/:user', (req, res) => res.send(Object.assign(req.session, req.params).user))
  app.get('/logout', (req, res) => req.session.destroy(() => res.send('bye')))
  app.get('/poll/:how', (req, res) => {
    const user = Reflect.get(req.session, 'user')
    if (!hasOption && req.params.how === 'unset') Object.assign(req, { session: null })
    else if (!hasOption) Object.assign(req.session, { touch() {} })
    res.send(user)
  })
  app.get('/', (req, res) => res.send(Reflect.get(req.session, 'user') ?? 'nobody'))
  return createServer(app)
}

async function fastifySite(cluster: Cluster): Promise<Server> {
  const app = fastify()
  await app.register(onFastify.routeCookie, { cluster, secret })
  await app.register(fastifyCookie)
  const store = new onFastify.FastifySessionStore({ cluster })
  await app.register(fastifySession, { secret, store, cookie: { secure: false }, saveUninitialized: false })
  const sessionOf = (req: FastifyRequest): { user?: string; destroy(): Promise<void> } =>
    Reflect.get(req, 'session') as never
  app.get('/login/:user', async req => Object.assign(sessionOf(req), req.params as object).user)
  app.get('/logout', req =>
    sessionOf(req)
      .destroy()
      .then(() => 'bye'),
  )
  app.get('/', async req => sessionOf(req).user ?? 'nobody')
  await app.ready()
  return app.server
}

function visit(group: Group, server: Server, path: string, jar: Jar = new Map()): Promise<HttpResponse> {
  return group.settled(new Promise<HttpResponse>(done => get(server, path, jar, done)))
}

function withoutHelpers(jar: Jar): Jar {
  return new Map([...jar].filter(([name]) => !name.startsWith('tribeline_')))
}

const inMemory = EMBEDDED.filter(({ isDurable }) => !isDurable)

for (const setUp of inMemory) {
  for (const backupCopies of setUp.kind === 'delta' ? [undefined] : [1, 2]) {
    for (const name of [...Object.keys(MIDDLEWARE), '@fastify/session with routeCookie']) {
      test.serial(
        `${setUp.name} (${backupCopies}), ${name}: the session cookie alone suffices on a member that lags`,
        async t => {
          const group = await setUp.start(t, { sessions: backupCopies === undefined ? {} : { backupCopies } })
          const [a, , c] = group.web
          const serve = async (member: Cluster) => (name in MIDDLEWARE ? site(name, member) : await fastifySite(member))
          const [first, last] = [await serve(a), await serve(c)]
          const slow = setUp.kind === 'servers' ? group.all.at(-1)! : c
          for (const other of group.all) if (other !== slow) group.delay(other, slow, 100)
          for (let user = 0; user < 6; user++) {
            const jar = withoutHelpers((await visit(group, first, `/login/${user}`)).jar)
            t.is((await visit(group, last, '/', jar)).body, String(user))
            await visit(group, first, '/login/bob', jar)
            t.is((await visit(group, last, '/', jar)).body, 'bob')
            await visit(group, first, '/logout', jar)
            t.is((await visit(group, last, '/', jar)).body, 'nobody')
          }
        },
      )
    }
  }
}

test.serial('a write without helper cookies waits only briefly for a member that hangs, and succeeds', async t => {
  const group = await inMemory[0]!.start(t)
  const [a, , c] = group.web
  const server = site('tribeline/express-session', a)
  group.delay(a, c, 60_000)
  const sinceMs = group.nowMs()
  t.like(await visit(group, server, '/login/ann'), { status: 200, body: 'ann' })
  t.true(group.nowMs() - sinceMs < 300)
  t.is(a.sessions.stats().shortfalls, 0)
})

for (const name of Object.keys(MIDDLEWARE)) {
  for (const sharesGroup of [false, true]) {
    test.serial(`${name}: two applications keep their read-your-writes (in one group: ${sharesGroup})`, async t => {
      const shops = await inMemory[0]!.start(t)
      const forums = sharesGroup ? shops : await inMemory[0]!.start(t)
      const [a, b, c] = shops.web
      const [shopA, shopC] = [a, c].map(member => site(name, member, { name: 'shop.sid' })) as [Server, Server]
      const forum = site(name, forums.web[0], { name: 'forum.sid', secret: `another ${secret}` })
      for (const forumIsFirst of [true, false]) {
        let jar: Jar = new Map()
        if (forumIsFirst) jar = (await visit(forums, forum, '/login/ann', jar)).jar
        jar = (await visit(shops, shopA, '/login/ann', jar)).jar
        for (const from of [a, b]) shops.delay(from, c, 100)
        const written = await visit(shops, shopA, '/login/bob', jar)
        const { set = new Map(), jar: both } = await visit(forums, forum, '/login/bob', written.jar)
        t.deepEqual(
          [...set.keys()].filter(one => one.startsWith('tribeline_seen') && written.set?.has(one)),
          [],
        )
        t.is((await visit(shops, shopC, '/', both)).body, 'bob')
      }
    })
  }

  for (const setUp of [...inMemory, ...EXTERNAL]) {
    test.serial(`${setUp.name}, ${name}: polls do not extend a session, and other requests do`, async t => {
      const group = await setUp.start(t)
      // express-session dates its cookies by the real clock.
      const now = sinon.stub(Date, 'now').callsFake(() => group.web[0].sessions.wallMs())
      t.teardown(() => now.restore())
      const servers = group.web.map(member => site(name, member))
      const paths = ['/poll/unset', '/poll/no-touch', '/', 'both']
      const jars: Jar[] = []
      for (const _ of paths) jars.push((await visit(group, servers[0]!, '/login/ann')).jar)
      for (let turn = 0; turn < 30; turn++) {
        await group.elapse(LIFETIME_MS / 10)
        for (const [at, path] of paths.entries()) {
          const chosen = path !== 'both' ? path : turn % 8 === 7 ? '/' : '/poll/unset'
          await visit(group, servers[turn % 3]!, chosen, jars[at])
        }
      }
      const users: string[] = []
      for (const jar of jars) users.push((await visit(group, servers[1]!, '/', jar)).body)
      t.deepEqual(users, ['nobody', 'nobody', 'ann', 'ann'])
    })
  }
}

for (const name of Object.keys(MIDDLEWARE)) {
  for (const setUp of EXTERNAL) {
    test.serial(`${setUp.name}, ${name}: a request without helper cookies does not trust the cache`, async t => {
      const group = await setUp.start(t)
      const [first, , last] = group.web.map(member => site(name, member)) as [Server, Server, Server]
      const jar = withoutHelpers((await visit(group, first, '/login/ann')).jar)
      t.is((await visit(group, last, '/', jar)).body, 'ann')
      group.loseNotices?.()
      await visit(group, first, '/login/bob', jar)
      t.is((await visit(group, last, '/', jar)).body, 'bob')
    })
  }

  for (const setUp of inMemory) {
    test.serial(
      `${setUp.name}, ${name}: requests for a session that has just expired do not bring it back`,
      async t => {
        const group = await setUp.start(t)
        const now = sinon.stub(Date, 'now').callsFake(() => group.web[0].sessions.wallMs())
        t.teardown(() => now.restore())
        const servers = group.web.map(member => site(name, member))
        const { jar } = await visit(group, servers[0]!, '/login/ann')
        await group.elapse(1.07 * LIFETIME_MS)
        for (const server of [...servers, ...servers]) t.is((await visit(group, server, '/', jar)).body, 'nobody')
      },
    )
  }
}

for (const [turn, name] of Object.keys(MIDDLEWARE).entries()) {
  for (const setUp of sampleOf([...inMemory, ...EXTERNAL], turn)) {
    test.serial(`${setUp.name}, ${name}: a request that finds its session in the last moment extends it`, async t => {
      const group = await setUp.start(t)
      const now = sinon.stub(Date, 'now').callsFake(() => group.web[0].sessions.wallMs())
      t.teardown(() => now.restore())
      const clock = group.clockOf(group.web[0])
      const work: RequestHandler = (req, _, next) => {
        const user = Reflect.get(req.session, 'user')
        if (req.query.work === undefined || user === undefined) return next()
        if (req.query.work === 'write') Reflect.set(req.session, 'user', 'bob')
        clock.setTimer(200, () => next())
      }
      const [a, b, c] = group.web.map(member => site(name, member, {}, [work])) as [Server, Server, Server]
      const ask = (server: Server, path: string, jar: Jar) =>
        new Promise<HttpResponse>(done => get(server, path, jar, done))
      async function useAfter(idleMs: number, kind: 'read' | 'write', polls: boolean): Promise<string> {
        const { jar } = await ask(a, '/login/ann', new Map())
        // The member takes the next request for a poll too, so its load does not extend the session.
        if (polls) await ask(b, '/poll/unset', jar)
        await sleep(clock, idleMs)
        const last = await ask(b, `/?work=${kind}`, jar)
        if (last.body === 'nobody') return 'expired'
        return (await ask(c, '/', last.jar)).body === last.body
          ? 'extended'
          : `lost after ${idleMs} ms (${kind}, ${polls})`
      }
      // Members hide a session after 1.05 times its idle timeout, and databases end it after 1.1 times.
      const idleTimes = [1.05, 1.1].flatMap(share =>
        [-2_100, -1_200, -150, -50, 200].map(ms => share * LIFETIME_MS + ms),
      )
      const uses = idleTimes.flatMap(ms =>
        [true, false].flatMap(polls => [useAfter(ms, 'read', polls), useAfter(ms, 'write', polls)]),
      )
      // Requests need the real event loop, which does not turn while time elapses.
      await group.settled(sleep(clock, 1_000))
      await group.elapse(LIFETIME_MS - 1_000)
      t.deepEqual([...new Set(await group.settled(Promise.all(uses)))].sort(), ['expired', 'extended'])
    })
  }
}

for (const [turn, name] of Object.keys(MIDDLEWARE).entries()) {
  for (const setUp of sampleOf([inMemory[0]!, ...EXTERNAL], turn)) {
    test.serial(
      `${setUp.name}, ${name}: a request in the last moment passes neither maxLifetime nor a logout`,
      async t => {
        const group = await setUp.start(t)
        const now = sinon.stub(Date, 'now').callsFake(() => group.web[0].sessions.wallMs())
        t.teardown(() => now.restore())
        const clock = group.clockOf(group.web[0])
        const work: RequestHandler = (req, _, next) => {
          if (req.query.ms !== undefined && Reflect.has(req.session, 'user'))
            clock.setTimer(Number(req.query.ms), () => next())
          else next()
        }
        const [a, b] = group.web.map(member => site(name, member, {}, [work])) as [Server, Server]
        const limited = site(name, group.web[0], { maxLifetime: LIFETIME_MS / 1_000 + 2 })
        const [ending, leaving] = [
          (await visit(group, limited, '/login/ann')).jar,
          (await visit(group, a, '/login/bob')).jar,
        ]
        await group.elapse(LIFETIME_MS + 1_500)
        const running = new Promise<HttpResponse>(done => get(a, '/?ms=500', leaving, done))
        t.is((await visit(group, limited, '/', ending)).body, 'ann')
        await visit(group, b, '/logout', leaving)
        t.is((await group.settled(running)).body, 'bob')
        await group.elapse(500)
        for (const jar of [ending, leaving]) t.is((await visit(group, b, '/', jar)).body, 'nobody')
      },
    )
  }
}

const PASSIVE = { passive: /^\/poll/ }
const RESAVING = { secret, cookie, resave: true, rolling: true, saveUninitialized: false }
const WITH_RESAVE: Record<string, (cluster: Cluster) => unknown> = {
  TribelineStore: cluster => expressSession({ ...RESAVING, store: new TribelineStore({ cluster, ...PASSIVE }) }),
  'TribelineStore with readOnly': cluster =>
    expressSession({ ...RESAVING, store: new TribelineStore({ cluster, readOnly: /^\/poll$/, ...PASSIVE }) }),
  'tribeline/express-session': cluster => dropIn({ ...RESAVING, cluster, ...PASSIVE }),
}

for (const [name, middleware] of Object.entries(WITH_RESAVE)) {
  for (const setUp of [inMemory[0]!, EXTERNAL[1]!]) {
    test.serial(
      `${setUp.name}, ${name}: with resave, a passive request extends its session only by a change`,
      async t => {
        const group = await setUp.start(t)
        const now = sinon.stub(Date, 'now').callsFake(() => group.web[0].sessions.wallMs())
        t.teardown(() => now.restore())
        const app = express().use(middleware(group.web[0]) as RequestHandler)
        app.get(['/login', '/poll/change'], (req, res) =>
          res.send(Object.assign(req.session, { user: 'ann', at: Date.now() }).user),
        )
        app.get('/poll/save', (req, res) => req.session.save(() => res.send('saved')))
        app.use((req, res) => res.send(Reflect.get(req.session, 'user') ?? 'nobody'))
        const server = createServer(app)
        const jars = new Map<string, Jar>()
        for (const path of ['/poll', '/poll/save', '/poll/change'])
          jars.set(path, (await visit(group, server, '/login')).jar)
        for (let turn = 0; turn < 8; turn++) {
          await group.elapse(LIFETIME_MS / 4)
          for (const [path, jar] of jars) await visit(group, server, path, jar)
        }
        const users: string[] = []
        for (const jar of jars.values()) users.push((await visit(group, server, '/', jar)).body)
        t.deepEqual(users, ['nobody', 'nobody', 'ann'])
      },
    )
  }
}

const stream: RequestHandler = (req, res, next) => {
  if (req.path !== '/stream') return next()
  res.write(' ', () => res.end(Object.assign(req.session, { user: 'cid' }).user))
}

for (const setUp of EXTERNAL) {
  for (const name of [...Object.keys(MIDDLEWARE), '@fastify/session with routeCookie']) {
    test.serial(
      `${setUp.name}, standalone, ${name}: no write waits for the caches, and each client reads it`,
      async t => {
        const group = await setUp.start(t, { mode: 'standalone' })
        const serve = async (member: Cluster) =>
          name in MIDDLEWARE ? site(name, member, {}, [stream]) : await fastifySite(member)
        const [a, b] = [await serve(group.web[0]), await serve(group.web[1])]
        const { jar } = await visit(group, a, '/login/ann')
        const cookie = [...jar].map(pair => pair.join('=')).join('; ')
        group.lag(group.web[1], 20)
        const browser = (server: Server, path: string) => visit(group, server, path, jar)
        // An app with a jar looks the same as a server that forwards the cookies of a browser.
        const app = (server: Server, path: string, headers: Record<string, string> = { cookie }) =>
          group.settled(new Promise<{ body: string }>(done => send(server, path, headers, done)))
        const quickly = async (write: () => Promise<unknown>): Promise<void> => {
          const sinceMs = group.nowMs()
          await write()
          t.true(group.nowMs() - sinceMs < LEASE_MS / 2)
        }
        t.is((await browser(b, '/')).body, 'ann')
        for (const [user, reader] of Object.entries({ bob: browser, bea: app, ben: browser })) {
          await quickly(() => app(a, `/login/${user}`))
          t.is((await reader(b, '/')).body, user)
        }
        if (name in MIDDLEWARE) {
          await quickly(() => browser(a, '/stream'))
          t.is((await browser(b, '/')).body, 'cid')
        }
        await quickly(() => browser(a, '/login/dan'))
        await quickly(() => app(a, '/login/eve', {}))
      },
    )
  }
}

for (const name of Object.keys(MIDDLEWARE)) {
  test.serial(
    `PostgreSQL, not standalone but without a group, ${name}: a browser reads the write of a stream`,
    async t => {
      // The simulated network has no such host.
      const group = await EXTERNAL[1]!.start(t, { membership: { service: 'static', members: ['10.9.9.9:4000'] } })
      t.is(group.web[0].members.length, 0)
      const [a, b] = group.web.map(member => site(name, member, {}, [stream])) as [Server, Server]
      const { jar } = await visit(group, a, '/login/ann')
      t.is((await visit(group, b, '/', jar)).body, 'ann')
      const sinceMs = group.nowMs()
      await visit(group, a, '/stream', jar)
      t.true(group.nowMs() - sinceMs >= LEASE_MS)
      t.is((await visit(group, b, '/', jar)).body, 'cid')
    },
  )
}
