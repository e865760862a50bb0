import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Context, MiddlewareHandler } from 'hono'
import { InvalidOptionError } from '../../base/errors.js'
import { checkNames } from '../../base/options.js'
import type { PrivateCookies } from '../cookies/shared-caches.js'
import { type AnyCarrier, carriersOf, FetchCarrier } from '../requests/carriers/fetch-carrier.js'
import { UNAVAILABLE } from '../requests/respond/refusal.js'
import { gateOf, type SessionGate } from '../requests/session-gate.js'
import { SESSION_OPTION_NAMES, type SessionOptions } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'
import { Http2Connections } from '../service/http2-connections.js'

/** Options of {@link honoSession}. `filter`, `readOnly`, `onMoved` and `onError` get Hono's context. */
export interface HonoSessionOptions<Name extends string = 'session'> extends SessionOptions<Context> {
  /** Name of the variable, if another library uses `session`. Default `session`. */
  readonly variable?: Name
}

/** The type of the variable, for `new Hono<HonoSession>()`. */
export interface HonoSession<Name extends string = 'session'> {
  Variables: Record<Name, RequestSession>
}

const OUTER = Symbol('outer carriers')

/**
 * Hono's `mount` copies the `Request`, but passes `c.env` on. All clients may share that object, and a queue may mix their async
 * contexts. So each request gets a proxy of its own, which leads to its carrier.
 */
function withOuter(env: Record<string | symbol, unknown>, carrier: AnyCarrier): object {
  const outer = [...((env[OUTER] ?? []) as AnyCarrier[]), carrier]
  return new Proxy(env, { get: (_, name) => (name === OUTER ? outer : env[name]) })
}

class HonoCarrier extends FetchCarrier<Context> {
  constructor(gate: SessionGate<Context>, c: Context) {
    super(gate, c, c.req.raw)
    // Only `@hono/node-server` has these.
    const { incoming, outgoing } = (c.env ?? {}) as { incoming?: IncomingMessage; outgoing?: ServerResponse }
    Http2Connections.note(incoming)
    this.nodeResponse = outgoing
  }

  /** The carrier of an outer middleware, if this request shares its session. */
  findOuter(): AnyCarrier | undefined {
    const { req, env } = this.request
    const outer: AnyCarrier[] = [...carriersOf(req.raw), ...(env?.[OUTER] ?? [])]
    return outer.find(one => one.isRunning && one.standsFor(this))
  }

  /** Runs the handlers, so that inner requests find this carrier. */
  async run(next: () => Promise<void>): Promise<void> {
    const c = this.request
    const known = carriersOf(c.req.raw)
    known.push(this)
    // Another `env` may not work behind a proxy: Bun's server does not, and neither does `structuredClone`.
    if (this.nodeResponse !== undefined && c.env.constructor === Object) c.env = withOuter(c.env, this)
    this.isRunning = true
    try {
      await next()
    } finally {
      this.isRunning = false
      known.splice(known.indexOf(this), 1)
    }
  }

  /** In place of `complete`, if the handler writes the response of Node itself. */
  async finishSent(): Promise<void> {
    this.areHeadersSent = true
    await this.finish()
  }

  /** Earlier middleware can still change the headers, and Hono then copies the response. Hono reads `c.res` last, to send it. */
  protected override guardLater(own: PrivateCookies): void {
    if (this.nodeResponse !== undefined) return super.guardLater(own)
    const c = this.request
    const before = Object.create(Object.getPrototypeOf(c), Object.getOwnPropertyDescriptors(c))
    const get = (): Response => {
      const response: Response = Reflect.get(before, 'res', c)
      this.keepPrivate(response.headers, own)
      return response
    }
    Object.defineProperty(c, 'res', { configurable: true, get, set: value => Reflect.set(before, 'res', value, c) })
  }

  /** With the path that Hono routes by. */
  override get url(): string {
    const { path, url } = this.request.req
    const query = url.indexOf('?')
    return query === -1 ? path : path + url.slice(query)
  }

  override get isOver(): boolean {
    // On other hosts the request is over when its handlers have returned and its body is read.
    return this.nodeResponse?.destroyed === true || this.nodeResponse?.writableEnded === true
  }
}

/**
 * Hono middleware that puts the cluster's sessions on `c.get('session')` and `c.var.session`. Set the variable to null
 * to end the session; another value is an error that goes to `onError`.
 *
 * Hono's variables are plain values, so the session is loaded for every request, except those that `filter` excludes.
 *
 * Changes are written when the handlers have returned, also after an error. If the response is a stream, changes made while it
 * is sent are written when it ends. Everything else is as with `clusterSession` of `tribeline/http`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import { Hono } from 'hono'
 * import { type HonoSession, honoSession } from 'tribeline/hono'
 *
 * const app = new Hono<HonoSession>()
 * app.use(honoSession({ cluster }))
 * ```
 */
export function honoSession<Name extends string = 'session'>(
  options: HonoSessionOptions<Name>,
): MiddlewareHandler<HonoSession<Name>> {
  checkNames(options, [...SESSION_OPTION_NAMES, 'variable'])
  const { variable: name = 'session', ...others } = options
  if (typeof name !== 'string' || name === '') throw new InvalidOptionError('variable', 'a name', name)
  const start = gateOf<Context>(others)
  return async function handleSession(c: Context, next) {
    if (c.get(name) !== undefined) return next()
    const gate = start.now ?? (await start.wait())
    if (gate === undefined) return c.body(null, UNAVAILABLE.status, UNAVAILABLE.headers)
    const carrier = new HonoCarrier(gate, c)
    const outer = carrier.findOuter()
    if (outer !== undefined) {
      show(outer, c)
      await next()
      return takeAssignment(outer, c)
    }
    const wait = carrier.enter()
    const admission = wait instanceof Promise ? await wait : wait
    if (admission.kind === 'skip') return next()
    if (admission.kind !== 'proceed') return c.body(null, admission.status, admission.headers)
    show(carrier, c)
    try {
      await carrier.run(next)
    } catch (thrown) {
      // Hono handles an Error itself, and throws everything else on.
      if (thrown instanceof Response) throw await carrier.complete(thrown)
      await carrier.finish()
      throw thrown
    }
    takeAssignment(carrier, c)
    if (c.res.headers.has('x-hono-already-sent')) return await carrier.finishSent()
    const response = await carrier.complete(c.res)
    if (response === c.res) return
    // Otherwise Hono would copy the old headers into the new response.
    c.res = undefined
    c.res = response
  }

  /** A mounted application has a context of its own. */
  function show(carrier: AnyCarrier, c: Context): void {
    carrier.onReplaced.push(facade => c.set(name, facade))
    c.set(name, carrier.methods.facade)
  }

  function takeAssignment(carrier: AnyCarrier, c: Context): undefined {
    const left = c.get(name) as RequestSession | null | undefined
    if (left == null) carrier.methods.invalidate()
    else if (left !== carrier.methods.facade) {
      const text = `c.set('${name}', …) takes nothing but null. If another library uses this name, set the option variable`
      start.now?.report(new TypeError(text), c)
    }
  }
}
