import { AsyncLocalStorage } from 'node:async_hooks'
import { parseSetCookie } from 'cookie'
import { derive } from '../../base/eager-start.js'
import {
  InvalidOptionError,
  InvalidStateError,
  SessionReadOnlyError,
  SessionUnavailableError,
} from '../../base/errors.js'
import { isNextBuild } from '../../base/next-build.js'
import { sessionBehind } from '../../sessions/session/session.js'
import { unavailableError } from '../requests/admit/admission.js'
import { type FetchCarrier, responseOf } from '../requests/carriers/fetch-carrier.js'
import { UNAVAILABLE } from '../requests/respond/refusal.js'
import type { SessionGate } from '../requests/session-gate.js'
import type { SessionHost } from '../requests/session-host.js'
import { checkSecrets } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'
import { endUse } from '../requests/use/running-accesses.js'
import {
  checkArguments,
  type FetchSessionOptions,
  hasNewId,
  lazyGate,
  reportLost,
  respond,
  runWork,
  type SessionWork,
  unlessTemporary,
} from './fetch.js'
import { NextCarrier, watchResponses } from './next-carrier.js'
import { type CookieJar, cookieHeader, isSealed, setCookies } from './next-cookies.js'

/** The headers in which `NextResponse.next({ request: { headers } })` replaces those of the request. */
const NAMES = 'x-middleware-override-headers'
const PREFIX = 'x-middleware-request-'
const WRITES = new Set<unknown>([
  'set',
  'delete',
  'save',
  'login',
  'logout',
  'regenerate',
  'changeId',
  'invalidate',
  'destroy',
])

/** Options of `nextSession`. There is no `filter` or `readOnly`, because Next.js does not tell a page or an action its path. */
export interface NextSessionOptions extends Omit<FetchSessionOptions, 'cluster' | 'filter' | 'readOnly'> {
  /** The result of `sharedCluster`. It is called at the first request, so a build joins no group. */
  readonly cluster: () => SessionHost | Promise<SessionHost>
}

/** The ways to the session of the current request. */
export interface NextSession {
  /** For a route handler or `proxy.js`: as `withSession` of `tribeline/fetch`. The handler may call `redirect()`. */
  withSession(request: Request, handler: SessionWork<Response>): Promise<Response>
  /**
   * For a server action. Resolves with the result of `work` when its changes are acknowledged. Rejects if they were not
   * stored: with a {@link SessionUnavailableError} if the client can try again.
   */
  withSession<T>(work: SessionWork<T>): Promise<T>
  /** For a server component: the session, read-only. Rejects with a {@link SessionUnavailableError} if it cannot be loaded. */
  readSession(): Promise<RequestSession>
}

interface NextRequestApi {
  cookies(): Promise<CookieJar>
  headers(): Promise<Headers>
}

/** `nextSession`, with the functions of Next.js as an argument. */
export function nextSessionOn(next: NextRequestApi, options: NextSessionOptions): NextSession {
  checkOptions(options)
  if (!isNextBuild()) checkSecrets(options)
  watchResponses()
  const cluster = derive(options.cluster, (host: SessionHost) => host)
  const writing = lazyGate({ ...options, cluster })
  // A page cannot set the route cookie, so it would report the same move again and again.
  const reading = lazyGate({ ...options, cluster, readOnly: true, onMoved: () => {} })
  /** Calls inside `withSession` share its session. */
  const running = new AsyncLocalStorage<{ carrier: FetchCarrier | undefined }>()

  /** Calls that run side by side share it too. Each request has its own jar. */
  const writers = new WeakMap<CookieJar, NextCarrier>()

  async function open(getGate: () => Promise<SessionGate<Request>>, given?: Request): Promise<NextCarrier> {
    // These calls come first: they tell a build that the route is dynamic, and it goes no further.
    const jar = await next.cookies()
    const headers = await next.headers()
    if (isNextBuild()) {
      throw new InvalidStateError('a request for a session', 'a static route in `next build`')
    }
    const gate = await getGate()
    const request = given ?? requestOf(headers, gate.cookie.options.path)
    const shared = getGate === writing ? writers.get(jar) : undefined
    if (shared?.isOpen === true) return shared
    const carrier = new NextCarrier(gate, request, cookieHeader(jar, headers.get('cookie')))
    if (getGate === writing) writers.set(jar, carrier)
    return carrier
  }

  async function share<T>(carrier: FetchCarrier | undefined, work: SessionWork<T>): Promise<T> {
    const store = { carrier }
    try {
      return await running.run(store, () => runWork(carrier, work))
    } finally {
      store.carrier = undefined
    }
  }

  async function readSession(): Promise<RequestSession> {
    // Next.js refuses this in a cached function, whose result other users would get.
    await next.cookies()
    const outer = running.getStore()?.carrier?.methods.facade
    if (outer !== undefined) return forRendering(outer)
    const carrier = await open(reading)
    await admit(carrier)
    endUse(carrier.exchange)
    const { pendingDelta } = sessionBehind(carrier.methods.facade)
    for (const name of pendingDelta.names()) {
      // A value that is not replicated is the same object in all requests.
      if (pendingDelta.base(pendingDelta.scope.stored(name) ?? '') !== undefined) freezeDeep(pendingDelta.get(name))
    }
    return forRendering(carrier.methods.facade)
  }

  async function inAction<T>(work: SessionWork<T>): Promise<T> {
    const jar = await next.cookies()
    if (isSealed(jar)) return await readSession().then(session => work(session, { session }))
    const carrier = await open(writing)
    await admit(carrier)
    // `redirect()` throws, so the changes are written after an error too.
    return await share(carrier, work).finally(async () => {
      carrier.sendFromAction(jar, await carrier.finish())
      const refusal = carrier.exchange.refusal(200)
      if (refusal?.status === 503) throw new SessionUnavailableError()
      if (refusal !== undefined)
        throw new Error('A change of the session was not stored. onError or a warning says why')
    })
  }

  async function inRoute(request: Request, handler: SessionWork<Response>): Promise<Response> {
    checkArguments(request, handler)
    const jar = await next.cookies()
    const carrier = await open(writing, request).catch(unlessTemporary)
    if (carrier === undefined) return responseOf(UNAVAILABLE)
    const gate = await writing()
    const response = await respond(
      carrier,
      admitted => share(admitted, handler),
      (cookies, error) => {
        setCookies(jar, cookies)
        if (!isRedirect(error)) reportLost(gate, request, cookies)
      },
    )
    forwardNewSession(gate, request, response.headers)
    return response
  }

  async function withSession(first: Request | SessionWork<unknown>, handler: SessionWork<Response>): Promise<unknown> {
    await next.cookies()
    const outer = running.getStore()?.carrier
    if (outer !== undefined) return await runWork(outer, typeof first === 'function' ? first : handler)
    return await (typeof first === 'function' ? inAction(first) : inRoute(first, handler))
  }

  return { withSession: withSession as NextSession['withSession'], readSession }
}

/** Whether `redirect()` threw this. After other errors of a route handler, Next.js sends no cookies. */
function isRedirect(error: unknown): boolean {
  return error instanceof Error && error.message === 'NEXT_REDIRECT'
}

async function admit(carrier: FetchCarrier): Promise<void> {
  const admission = await carrier.enter()
  if (admission.kind !== 'proceed') throw unavailableError(admission)
}

/** Stands for the request of a page or an action. It is a POST, because those are never redirected to another member. */
function requestOf(headers: Headers, path = '/'): Request {
  // Next.js sets this header if no proxy has, and makes the URL of a route handler from it.
  const protocol = headers.get('x-forwarded-proto')?.includes('https') === true ? 'https' : 'http'
  return new Request(`${protocol}://localhost${path}`, { method: 'POST', headers: [...headers] })
}

function checkOptions(options: FetchSessionOptions): void {
  if (typeof options?.cluster !== 'function') {
    throw new InvalidOptionError(
      'cluster',
      'the result of sharedCluster, so that a build joins no group',
      options?.cluster,
    )
  }
  for (const name of ['filter', 'readOnly'] as const) {
    if (options[name] !== undefined) {
      throw new InvalidOptionError(
        name,
        'left out: call withSession or readSession where you need the session',
        options[name],
      )
    }
  }
}

/**
 * If `proxy.js` has begun a session or changed its id, passes the new cookies on to the page, action or route handler of
 * the same request. Otherwise these would begin a second session. `headers` are those of the proxy's response.
 */
function forwardNewSession(gate: SessionGate<Request>, request: Request, headers: Headers): void {
  const rewrite = headers.get('x-middleware-rewrite')
  const { origin } = new URL(request.url)
  const staysHere = rewrite === null ? headers.has('x-middleware-next') : new URL(rewrite, origin).origin === origin
  if (!staysHere || !hasNewId(gate, request, headers.getSetCookie())) return

  // A route cookie that names another member would count as a move.
  const cookies = headers.getSetCookie().flatMap(cookie => {
    const { id, route } = gate.read(cookie)
    const { name, value = '' } = parseSetCookie(cookie)
    return id === undefined && route !== undefined ? [] : { name, value }
  })
  // Next.js drops each request header that is not listed.
  const listed = headers.get(NAMES)?.split(',')
  if (listed === undefined) for (const [name, value] of request.headers) headers.set(PREFIX + name, value)
  headers.set(NAMES, [...new Set(listed ?? request.headers.keys()).add('cookie')].join(','))
  const isUnchanged = (pair: string): boolean => cookies.every(({ name }) => !pair.startsWith(`${name}=`))
  const unchanged = headers.get(`${PREFIX}cookie`)?.split(/; */).filter(isUnchanged) ?? []
  headers.set(`${PREFIX}cookie`, [...unchanged, cookieHeader({ getAll: () => cookies }, null)].join('; '))
}

/** The session for a server component. A write throws an error that says where to write instead. */
function forRendering(session: RequestSession): RequestSession {
  const refuse = (): never => {
    const error = new SessionReadOnlyError(session.id)
    error.message = 'The session is read-only here. Change it with withSession, in a server action or a route handler'
    throw error
  }
  return new Proxy(session, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name)
      return WRITES.has(name) && typeof value === 'function' ? refuse : value
    },
    set: refuse,
    deleteProperty: refuse,
    defineProperty: refuse,
  })
}

/** Freezes arrays and plain objects, so that `session.cart.push(item)` throws and is not dropped in silence. */
function freezeDeep(value: unknown): void {
  if (Object.isFrozen(value) || !(Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)) return
  Object.freeze(value)
  for (const part of Object.values(value as object)) freezeDeep(part)
}
