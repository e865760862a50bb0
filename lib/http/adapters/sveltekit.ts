import { AsyncLocalStorage } from 'node:async_hooks'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { parseSetCookie } from 'cookie'
import { InvalidOptionError } from '../../base/errors.js'
import { checkNames } from '../../base/options.js'
import { FetchCarrier, responseOf } from '../requests/carriers/fetch-carrier.js'
import { assignSession, nodeResponseOf } from '../requests/carriers/node-hooks.js'
import { UNAVAILABLE } from '../requests/respond/refusal.js'
import type { Occasion } from '../requests/session-exchange.js'
import type { SessionOptions } from '../requests/session-options.js'
import { SESSION_OPTION_NAMES } from '../requests/session-options.js'
import { lazyGate, reportLost, respond, unlessTemporary } from './fetch.js'

/** Options of {@link sveltekitSession}. `filter`, `readOnly`, `onMoved` and `onError` get the `Request`. */
export interface SvelteKitSessionOptions extends SessionOptions<Request> {
  /** Pass `building` of `$app/env` (SvelteKit 2: `$app/environment`). A build joins no group, and prerendered pages have no session. */
  readonly building: boolean
}

/** The part of SvelteKit's `RequestEvent` that is used. */
export interface SvelteKitEvent {
  readonly request: Request
  readonly locals: object
  readonly cookies: { set(name: string, value: string, options: never): void }
  readonly platform?: unknown
  readonly isDataRequest: boolean
  readonly isSubRequest: boolean
}

/** The server hooks of SvelteKit. */
export interface SvelteKitHooks {
  /** Joins the group when the server starts, and leaves it when adapter-node stops. */
  init(): Promise<void>
  /** Puts the session on `event.locals.session`. In a `sequence`, put it before the hooks that use the session. */
  handle<Event extends SvelteKitEvent>(input: {
    event: Event
    resolve: (event: Event) => Response | Promise<Response>
  }): Promise<Response>
}

/** A request, as its inner requests see it. */
interface Visit {
  readonly res: ServerResponse | undefined
  /** Undefined if the request has no session, because of `filter` or the cookie's path. */
  admitted?: FetchCarrier | undefined
  /** Then its inner requests share this one. */
  inner?: FetchCarrier
}

/** It sets no cookies, because SvelteKit would pass them on to the client, in place of the client's own. */
class StrangerCarrier extends FetchCarrier {
  override async finish(occasion?: Occasion): Promise<readonly string[]> {
    await super.finish(occasion)
    return []
  }
}

/**
 * Sessions of the cluster for SvelteKit. Call it in `hooks.server.ts`.
 *
 * `event.fetch` shares the session of its request. Everything else is as with `clusterSession` of `tribeline/http`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import { sharedCluster } from 'tribeline'
 * import { sveltekitSession } from 'tribeline/sveltekit'
 *
 * declare const building: boolean // import it from '$app/env'
 * export const { init, handle } = sveltekitSession({ cluster: sharedCluster(() => ({ secret })), building })
 * ```
 */
export function sveltekitSession(options: SvelteKitSessionOptions): SvelteKitHooks {
  checkNames(options, [...SESSION_OPTION_NAMES, 'building'])
  const { building, ...others } = options
  if (typeof building !== 'boolean')
    throw new InvalidOptionError('building', "`building` of '$app/env' (SvelteKit 2: '$app/environment')", building)
  const getGate = lazyGate(others)
  const running = new AsyncLocalStorage<Visit>()
  return {
    async init() {
      if (building) return
      await getGate()
      const { cluster } = others
      const host = (await (typeof cluster === 'function' ? cluster() : cluster)) as { drain?(options: object): unknown }
      // adapter-node has closed its port and has let the requests end. An open cluster would keep the process alive.
      process.once('sveltekit:shutdown', () => host.drain?.({ graceMs: 0 }))
    },
    async handle({ event, resolve }) {
      if (building) return await resolve(event)
      const { request, cookies: jar } = event
      // An inner request without credentials is not one of the client.
      const isStranger = event.isSubRequest && request.credentials === 'omit'
      const outer = event.isSubRequest && !isStranger ? running.getStore() : undefined
      if (outer?.admitted !== undefined) return await resolve(withLocal(event, outer.admitted))
      const gate = await getGate().catch(unlessTemporary)
      if (gate === undefined) return responseOf(UNAVAILABLE)
      let carrier = new (isStranger ? StrangerCarrier : FetchCarrier)(gate, request, request)
      const res = outer?.res ?? nodeResponseOf((event.platform as { req?: IncomingMessage })?.req)
      if (outer !== undefined && gate.covers(carrier)) carrier = outer.inner ??= carrier
      if (!isStranger) carrier.nodeResponse = res
      const visit: Visit = { res }
      // `resolve` replaces this method by one that throws, although a later redirect still gets the cookies.
      const { set } = jar
      const response = await respond(
        carrier,
        async admitted => {
          visit.admitted = admitted
          const made = await running.run(admitted ? visit : (outer ?? visit), () => resolve(withLocal(event, admitted)))
          // SvelteKit has copied the cookies of the inner requests, and shared caches must not get them.
          return visit.inner?.withCookies(made, []) ?? made
        },
        (cookies, error) => {
          if (!isRedirect(error)) return reportLost(gate, request, cookies)
          for (const { name, value = '', ...attributes } of cookies.map(one => parseSetCookie(one))) {
            set(name, value, { httpOnly: false, secure: false, ...attributes } as never)
          }
        },
      )
      return event.isDataRequest ? asDataResponse(response) : response
    },
  }
}

function withLocal<Event extends SvelteKitEvent>(event: Event, carrier: FetchCarrier | undefined): Event {
  if (carrier === undefined) return event
  Object.defineProperty(event.locals, 'session', {
    configurable: true,
    enumerable: true,
    get: () => carrier.methods.facade,
    set: value => assignSession(carrier.methods, value, 'locals.session'),
  })
  return event
}

/** Whether `redirect()` threw this. After other errors in `handle`, SvelteKit sends no cookies. */
function isRedirect(error: unknown): boolean {
  return typeof (error as { location?: unknown } | undefined)?.location === 'string'
}

/** SvelteKit turns the redirect of a data request into this JSON, and would drop its cookies. SvelteKit 2 ignores `status`. */
function asDataResponse(response: Response): Response {
  const { status } = response
  const location = response.headers.get('location')
  const cookies = response.headers.getSetCookie()
  if (status < 300 || status > 308 || location === null || cookies.length === 0) return response
  const headers = [['Cache-Control', 'private, no-store'], ...cookies.map(one => ['Set-Cookie', one])]
  return Response.json({ type: 'redirect', status, location }, { headers: headers as [string, string][] })
}
