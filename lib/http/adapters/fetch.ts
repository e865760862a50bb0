import { derive } from '../../base/eager-start.js'
import { isTemporary } from '../../sessions/session/temporary.js'
import { startFailed } from '../requests/admit/after-start.js'
import { carriersOf, FetchCarrier, responseOf } from '../requests/carriers/fetch-carrier.js'
import { refusalOf, UNAVAILABLE } from '../requests/respond/refusal.js'
import { gateOf, SessionGate } from '../requests/session-gate.js'
import type { SessionHost } from '../requests/session-host.js'
import { checkSecrets, checkSessionOptions, type SessionOptions } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'

/** Options of {@link fetchSession}. `filter`, `readOnly`, `onMoved` and `onError` get the `Request`. */
export type FetchSessionOptions = SessionOptions<Request>

/**
 * Works with the session of a request. `regenerate` and `reload` replace the session object: `context.session` is always the
 * current one. Both are undefined if `filter` or the cookie's path excludes the request.
 */
export type SessionWork<T> = (session: RequestSession, context: { readonly session: RequestSession }) => T | Promise<T>

/** Calls `handler` with the session, and resolves with its response when the changes are acknowledged. */
export type WithSession = (request: Request, handler: SessionWork<Response>) => Promise<Response>

const LOST_COOKIE =
  'The handler of withSession threw, so the client cannot get its new session cookie. Return or throw a Response instead'

/**
 * Sessions of the cluster for servers that turn a `Request` into a `Response`.
 *
 * If the handler throws, its changes are written and the error is thrown again. Only a thrown `Response` can carry cookies.
 * Everything else is as with `clusterSession` of `tribeline/http`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import { fetchSession } from 'tribeline/fetch'
 *
 * const withSession = fetchSession({ cluster })
 * export const GET = (request: Request) => withSession(request, session => Response.json(session.cart ?? []))
 * ```
 */
export function fetchSession(options: FetchSessionOptions): WithSession {
  const getGate = lazyGate(options)
  return async function withSession(request, handler) {
    checkArguments(request, handler)
    const gate = await getGate().catch(unlessTemporary)
    if (gate === undefined) return responseOf(UNAVAILABLE)
    // All calls for one request share its session.
    const [own, known] = [new FetchCarrier(gate, request, request), carriersOf(request)]
    const carrier = known.find(one => one.standsFor(own)) ?? own
    if (carrier === own) known.push(own)
    if (carrier.isRunning) {
      const response = await runWork(carrier, handler)
      // If the other call has ended, this one was beside it and not inside it.
      return carrier.isRunning ? response : await carrier.complete(response)
    }
    const run = async (admitted: FetchCarrier | undefined): Promise<Response> => {
      carrier.isRunning = admitted !== undefined
      try {
        return await runWork(admitted, handler)
      } finally {
        carrier.isRunning = false
      }
    }
    return await respond(carrier, run, cookies => reportLost(gate, request, cookies))
  }
}

/** Whether these `Set-Cookie` values hold a session id that the client has not sent. */
export function hasNewId(gate: SessionGate<Request>, request: Request, cookies: readonly string[]): boolean {
  const known = [undefined, gate.read(request.headers.get('cookie') ?? undefined).id]
  return cookies.some(cookie => !known.includes(gate.read(cookie).id))
}

/** Calls `onError` if the client needs one of these cookies, which will not be sent. */
export function reportLost(gate: SessionGate<Request>, request: Request, cookies: readonly string[]): void {
  if (hasNewId(gate, request, cookies)) gate.report(new Error(LOST_COOKIE), request)
}

/** Throws the error again, unless it stands for status 503. */
export function unlessTemporary(error: unknown): undefined {
  if (!isTemporary(error)) throw error
}

/** Checks the options now, as far as that needs no cluster. */
export function lazyGate(options: FetchSessionOptions): () => Promise<SessionGate<Request>> {
  if (typeof options?.cluster !== 'function') {
    const start = gateOf<Request>(options)
    return async () => start.now ?? (await start.wait()) ?? Promise.reject(startFailed())
  }
  // A build loads the module too, and must neither join the group nor need the secrets.
  checkSessionOptions(options)
  return derive<SessionHost, SessionGate<Request>>(options.cluster, cluster => {
    checkSecrets(options)
    return new SessionGate({ ...options, cluster })
  })
}

/** Throws a TypeError unless these are a `Request` and a function. */
export function checkArguments(request: Request, handler: unknown): void {
  if (typeof request?.headers?.get === 'function' && typeof handler === 'function') return
  throw new TypeError('withSession takes a Request of the Fetch API and a function')
}

/** Calls the application's function with the session. */
export function runWork<T>(carrier: FetchCarrier | undefined, work: SessionWork<T>): T | Promise<T> {
  const context = { session: carrier?.methods.facade as RequestSession }
  carrier?.onReplaced.push(facade => (context.session = facade as RequestSession))
  return work(context.session, context)
}

/**
 * Serves one request. `run` gets no carrier if the request has no session. `onThrow` gets the cookies if `run` throws something
 * that cannot carry them.
 */
export async function respond(
  carrier: FetchCarrier,
  run: (admitted: FetchCarrier | undefined) => Response | Promise<Response>,
  onThrow: (cookies: readonly string[], error: unknown) => void,
): Promise<Response> {
  const admission = await carrier.enter()
  if (admission.kind === 'skip') return await run(undefined)
  if (admission.kind !== 'proceed') return responseOf(admission)
  let response: Response
  try {
    response = await run(carrier)
    if (!isResponse(response)) throw new TypeError('The handler of withSession must return a Response')
  } catch (error) {
    if (isResponse(error)) throw await carrier.complete(error)
    const cookies = await carrier.finish()
    // Frameworks also throw to redirect, and a redirect must not hide a dropped change.
    const refusal = carrier.exchange.refusal(200) ?? (isTemporary(error) ? refusalOf(error) : undefined)
    if (refusal !== undefined) return carrier.withCookies(responseOf(refusal), cookies)
    onThrow(cookies, error)
    throw error
  }
  return await carrier.complete(response)
}

/** Some servers replace the global class, so `instanceof` would miss the result of `fetch`. */
function isResponse(value: unknown): value is Response {
  return typeof (value as Response | undefined)?.arrayBuffer === 'function' && 'status' in (value as Response)
}
