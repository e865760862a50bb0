/**
 * Sends the same generated requests to express-session and to two servers with our middleware, and compares what handlers, clients
 * and stores see. The requests avoid the differences that lib/docs/migration/from-express-session.md lists; drop-in.test.ts tests those.
 */
import assert from 'node:assert/strict'
import type { ExecutionContext } from 'ava'
import { parseSetCookie } from 'cookie'
import type { Request, RequestHandler } from 'express'
import theirs from 'express-session'
import * as fc from 'fast-check'
import ours from '../../lib/http/express-session.js'
import { SEED } from '../helpers/seed.js'
import { twoManagers } from '../helpers/session-managers.js'
import { Browser, secret } from './adapter-suite.js'
import { call, type Handler, serveWith } from './drop-in.js'
import type { Bag } from './session-libraries.js'

const HOUR_MS = 3_600_000
const optional = { requiredKeys: [], noNullPrototype: true }
const cookies = fc.record(
  {
    maxAge: fc.constantFrom(null, HOUR_MS, 48 * HOUR_MS),
    httpOnly: fc.boolean(),
    path: fc.constantFrom('/', '/shop'),
    domain: fc.constant('example.com'),
    secure: fc.constantFrom(false, true, 'auto'),
    sameSite: fc.constantFrom(false, true, 'lax', 'Strict', 'none', 'auto'),
    priority: fc.constantFrom('low', 'high'),
    partitioned: fc.boolean(),
  },
  optional,
)
const settings = fc.record(
  {
    cookie: fc.oneof(
      { weight: 4, arbitrary: cookies },
      fc.constant((req: Request) => (req.secure ? { maxAge: HOUR_MS } : { path: '/shop' })),
    ),
    name: fc.constant('my.sid'),
    key: fc.constant('old.sid'),
    secret: fc.constantFrom<unknown>(['new', 'old'], Buffer.from([0xff, 0xfe, 1])),
    proxy: fc.boolean(),
    resave: fc.boolean(),
    rolling: fc.boolean(),
    saveUninitialized: fc.boolean(),
    unset: fc.constantFrom('keep', 'destroy'),
  },
  optional,
)

type Step = (req: Request, bag: Bag, name: string, value: unknown) => unknown

/** express-session sends its cookie only if an attribute has changed, too. */
const modifying =
  (step: Step): Step =>
  (req, bag, name, value) => {
    bag.changes = Number(bag.changes ?? 0) + 1
    return step(req, bag, name, value)
  }

const STEPS: Readonly<Record<string, Step>> = {
  set: (_, bag, name, value) => Reflect.set(bag, name, value),
  assign: (_, bag, name, value) => void Object.assign(bag, { [name]: value }),
  get: (_, bag, name) => [bag[name], name in bag, Object.hasOwn(bag, name)],
  delete: (_, bag, name) => delete bag[name],
  push: (_, bag, name, value) => Array.isArray(bag[name]) && bag[name].push(value),
  method: (_, bag, name) => Reflect.set(bag, name, () => {}),
  touch: req => req.session.touch() === req.session,
  maxAge: modifying(req => Reflect.set(req.session.cookie, 'maxAge', 5 * HOUR_MS)),
  expires: modifying(req => Reflect.set(req.session.cookie, 'expires', new Date(Date.now() + 7 * HOUR_MS))),
  untilClosed: modifying(req => Reflect.set(req.session.cookie, 'expires', false)),
  attribute: modifying(req => void Object.assign(req.session.cookie, { httpOnly: false, maxAge: HOUR_MS })),
  save: modifying(req => call(req.session, 'save')),
  reload: req => call(req.session, 'reload'),
  regenerate: async (req, bag, name) => [await call(req.session, 'regenerate'), bag[name]],
  destroy: async (req, bag, name) => [await call(req.session, 'destroy'), bag[name]],
  unset: (req, _, __, value) => (value ? Reflect.deleteProperty(req, 'session') : Reflect.set(req, 'session', null)),
  stored: async req => shown(await call(req.sessionStore, 'get', req.sessionID)),
  length: req => call(req.sessionStore, 'length'),
}

const steps = fc.tuple(
  fc.constantFrom(...Object.keys(STEPS)),
  fc.constantFrom('cart', 'login', 'get', 'principal', 'isNew'),
  fc.constantFrom<unknown>(0, 'é', null, [], [1], { a: { b: true } }, undefined),
)
const requests = fc.record({
  steps: fc.array(steps, { maxLength: 4 }),
  path: fc.constantFrom('/shop', '/shop/cart', '/shopping', '/'),
  proto: fc.constantFrom('https', 'https', 'http'),
  server: fc.nat(1),
  streams: fc.boolean(),
})

const hours = (ms: unknown): unknown => (typeof ms === 'number' ? Math.round(ms / HOUR_MS) : ms)
const hoursUntil = (date: string | Date | undefined): unknown => date && hours(new Date(date).getTime() - Date.now())

function shown(session: unknown): unknown {
  if (!session) return session
  const { cookie, ...data } = JSON.parse(JSON.stringify(session))
  return { data, ...cookie, originalMaxAge: hours(cookie.originalMaxAge), expires: hoursUntil(cookie.expires) }
}

const handler: Handler = async (req, _, res) => {
  const seen: unknown[] = [shown(req.session), req.sessionID]
  for (const { step, name, value } of JSON.parse(String(req.query.steps))) {
    if (!req.session) break
    seen.push(await STEPS[step]?.(req, req.session as never, name, value), shown(req.session), req.sessionID)
    seen.push(req.session && [req.session.id, hours(req.session.cookie.maxAge), Object.keys(req.session).sort()])
  }
  if (req.query.streams === 'true') res.write(' ')
  return seen
}

export async function compareWithExpressSession(t: ExecutionContext, seed: number, numRuns: number): Promise<void> {
  let middlewares: RequestHandler[] = []
  const port = await serveWith(t, (req, res, next) => middlewares[Number(req.query.server)]?.(req, res, next), handler)
  const property = fc.property(settings, fc.array(requests, { minLength: 2, maxLength: 8 }), async (given, all) => {
    const optionsOf = (count = 0): object => ({ secret, genid: () => `id/${count++}`, ...given })
    const options = optionsOf()
    const members = twoManagers()
    // These stores order their writes by the clock alone.
    members[0].store.onChange(() => members[0].clock.nowMs++)
    middlewares = [...members.map(cluster => ours({ cluster, ...options })), theirs(optionsOf() as never)]
    const [ourBrowser, theirBrowser] = [new Browser(port), new Browser(port)]
    // With us, `auto` also adds `Secure` to a session that began over HTTP.
    const fixedProto = Object(given.cookie).secure === 'auto' ? all[0]?.proto : undefined
    for (const { steps, path, proto: chosen, server, streams } of all) {
      const proto = fixedProto ?? chosen
      const script = encodeURIComponent(JSON.stringify(steps.map(([step, name, value]) => ({ step, name, value }))))
      const ask = async (browser: Browser, server: number): Promise<unknown> => {
        const url = `${path}?server=${server}&streams=${streams}&steps=${script}`
        const { status, text, set } = await browser.get(url, { 'x-forwarded-proto': proto })
        const sent = set.filter(one => !one.startsWith('tribeline_')).map(one => parseSetCookie(one))
        // With us, a cookie that is sent over TLS is Secure by default.
        const isDefault = (given.cookie as { secure?: unknown } | undefined)?.secure === undefined
        if (browser === theirBrowser && isDefault && proto === 'https' && given.proxy !== false)
          for (const one of sent) one.secure = true
        // With us, an id that was replaced gets no new session.
        if (script.includes('regenerate') && sent.length === 0) browser.cookies.clear()
        return {
          status,
          seen: JSON.parse(text),
          sent: sent.map(one => ({ ...one, expires: hoursUntil(one.expires) })),
        }
      }
      assert.deepEqual(await ask(ourBrowser, server), await ask(theirBrowser, 2))
    }
  })
  await t.notThrowsAsync(fc.assert(property, { seed: SEED + seed, numRuns }))
}
