/**
 * Generates handlers that go on after their response, in sub-applications with their own Express. Our servers have a second
 * member, because only then does a response wait. Clients and handlers must see what they see with express-session.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { ExecutionContext } from 'ava'
import express, { type ErrorRequestHandler, type RequestHandler, type Response } from 'express'
import theirs from 'express-session'
import * as fc from 'fast-check'
import { TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { SEED } from '../helpers/seed.js'
import { Browser, secret } from './adapter-suite.js'
import type { Bag } from './session-libraries.js'

const require = createRequire(import.meta.url)

/** A copy with its own prototypes, as npm installs it for a package that needs another version. */
function copyOf(name: string): typeof express {
  for (const file of Object.keys(require.cache))
    if (file.includes(`node_modules/${name}/lib/`) || file.endsWith(`/${name}/index.js`)) delete require.cache[file]
  return require(name)
}

const SENDS: Readonly<Record<string, (res: Response) => unknown>> = {
  refuse: res => res.status(401).send('wrong password'),
  json: res => res.json({ hello: 'a text that is longer than all the others are' }),
  redirect: res => res.redirect('/login'),
  empty: res => res.sendStatus(204),
  head: res => res.writeHead(201, { 'x-late': 'early' }).end('made'),
}

const SLIPS: Readonly<Record<string, (res: Response) => unknown>> = {
  ...SENDS,
  status: res => res.status(500),
  header: res => res.set('x-late', 'late'),
  cookie: res => res.cookie('late', '1'),
  remove: res => res.removeHeader('content-type'),
  end: res => res.end(),
  check: res => res.headersSent || res.send('not sent'),
  hangUp: res => res.req.socket.end(),
  fail: () => assert.fail('the mail could not be sent'),
}

const scripts = fc.record({
  path: fc.constantFrom('', '/four', '/five'),
  writes: fc.constantFrom(true, true, false),
  send: fc.constantFrom(...Object.keys(SENDS)),
  slips: fc.array(fc.constantFrom(...Object.keys(SLIPS)), { maxLength: 3 }),
  /** If not, Express closes the connection after an error. */
  isHandled: fc.boolean(),
})

interface Shop {
  readonly port: number
  /** The codes of the errors that reached the error handler. */
  readonly errors: unknown[]
}

async function shop(t: ExecutionContext, sessions: RequestHandler): Promise<Shop> {
  const errors: unknown[] = []
  const handler: RequestHandler = (req, res) => {
    const { writes, send, slips } = JSON.parse(String(req.query.script))
    const session = req.session as unknown as Bag
    if (writes) session.visits = Number(session.visits ?? 0) + 1
    res.set('x-visits', String(session.visits))
    for (const step of [send, ...slips]) SLIPS[step]?.(res)
  }
  const onError: ErrorRequestHandler = (error, req, _res, next) => {
    // A sub-application passes it on to its parent.
    if (!error.isCounted) errors.push(error.code)
    error.isCounted = true
    if (!JSON.parse(String(req.query.script)).isHandled) next(error)
  }
  const [app, four, five] = [express, copyOf('express4'), copyOf('express')].map(make => make().set('env', 'test'))
  assert(app && four && five)
  app.use(
    sessions,
    express.Router().use('/four', four.use(handler, onError)).use('/five', five.use(handler, onError)),
    handler,
    onError,
  )
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  return { port: portWithoutTimeouts(server), errors }
}

/** Saves at once. With an asynchronous store, express-session loses the response if Express closes the connection. */
class InstantStore extends theirs.MemoryStore {
  override set(sid: string, data: theirs.SessionData, done?: () => void): void {
    super.set(sid, data)
    done?.()
  }

  override touch(_sid: string, _data: theirs.SessionData, done?: () => void): void {
    done?.()
  }
}

export async function compareCarelessHandlers(t: ExecutionContext, seed: number, numRuns: number): Promise<void> {
  const start = loopbackGroup(t)
  const cluster = await start('a', { replication: { joinTimeoutMs: 0 } })
  await start('b')
  await until(() => cluster.members.length === 1)
  // A number is a mistake that express-session tolerates.
  const options = () => ({ secret, resave: false, saveUninitialized: false, cookie: { expires: 600_000 as never } })
  const expected = await shop(t, theirs({ ...options(), store: new InstantStore() }))
  const ours = {
    dropIn: await shop(t, dropIn({ ...options(), cluster })),
    clusterSession: await shop(t, clusterSession({ cluster, secret })),
    store: await shop(t, theirs({ ...options(), store: new TribelineStore({ cluster }) })),
  }
  const property = fc.property(fc.array(scripts, { minLength: 2, maxLength: 4 }), async all => {
    const visit = async ({ port, errors }: Shop): Promise<unknown> => {
      const browser = new Browser(port)
      const seen: unknown[] = []
      for (const script of all) {
        const url = `${script.path}/?script=${encodeURIComponent(JSON.stringify(script))}`
        const { status, text, headers } = await browser.get(url, { connection: 'close' })
        seen.push(status, text, browser.cookies.has('late'), errors.splice(0))
        seen.push(['x-visits', 'x-late', 'location', 'content-type'].map(name => headers.get(name)))
      }
      return seen
    }
    const right = await visit(expected)
    for (const [name, one] of Object.entries(ours)) assert.deepEqual({ [name]: await visit(one) }, { [name]: right })
  })
  await t.notThrowsAsync(fc.assert(property, { seed: SEED + seed, numRuns }))
}
