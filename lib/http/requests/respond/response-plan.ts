/**
 * Decides which cookies a response gets, and whether it waits. Pure, and the only place of these rules, for every integration.
 *
 * Helper cookies are those for routing and read-your-writes. Only a browser is trusted to keep them. Other clients may keep the first
 * cookie alone, the last one, or none, as a server does that forwards the `Cookie` header of a browser.
 */

/** What a request shows of its client. */
export interface ClientKind {
  /** Whether it has `Sec-Fetch-Site`, or accepts `application/xhtml+xml`. */
  readonly isBrowser: boolean
  /** Whether it carries one of our helper cookies. */
  readonly hasHelper: boolean
}

/** What is known when the headers are made. */
export interface ResponseFacts {
  readonly client: ClientKind
  /**
   * `none`: the request has no stored session, or must leave the cookie alone. `ended`: it has ended its session, and deletes the cookie.
   * `evicted`: the cache has lost the session, and cannot load it now. `outdated`: another request has ended it or changed its id.
   */
  readonly session: 'none' | 'ended' | 'valid' | 'evicted' | 'outdated'
  /** Whether the client has not sent the id of this session. */
  readonly hasNewId: boolean
  /** Whether the lifetime of the cookies starts anew. */
  readonly renews: boolean
  /** Whether the client's session cookie has an old format or secret, or contains another route. */
  readonly isCookieOld: boolean
  /** Whether the client lacks the route cookie that it should have. Undefined: there is no route cookie. */
  readonly isRouteOld: boolean | undefined
  /** `named`: a cookie in these headers names the request's writes. `unnamed`: no cookie for them reaches the client. */
  readonly writes: 'none' | 'named' | 'unnamed'
}

/**
 * What a response waits for after its writes are acknowledged. `owners`: until the other members can read them. `briefly`: the same
 * for a short time, because the client is a browser, although it has not shown yet that it keeps our cookies. `caches`: as `owners`, or,
 * if there are no members to ask, until the caches of a database have expired.
 */
export type Wait = 'nothing' | 'briefly' | 'owners' | 'caches'

/** The result of {@link planResponse}. */
export interface ResponsePlan {
  readonly sendsSession: boolean
  readonly sendsRoute: boolean
  /** Whether the client gets helper cookies even without the session cookie. */
  readonly takesHelpers: boolean
  /** Whether the session cookie must also be the last one. */
  readonly repeatsSession: boolean
  readonly wait: Wait
}

/** Whether a client is trusted to name its last writes in its next request. The requests of others bypass the cache of a database. */
export function namesItsWrites({ isBrowser, hasHelper }: ClientKind): boolean {
  return isBrowser && hasHelper
}

/** Makes the decision. */
export function planResponse(facts: ResponseFacts): ResponsePlan {
  const { client, session, hasNewId, renews, isRouteOld } = facts
  // The client needs its new id even if the session is evicted. But only the request that has changed an id may reveal the new one.
  const isOpen = session === 'valid' || (session === 'evicted' && hasNewId)
  return {
    // An unchanged cookie is never sent just to protect the helpers, because a slow response could then undo a login.
    sendsSession: session === 'ended' || (isOpen && (hasNewId || renews || facts.isCookieOld)),
    sendsRoute: isOpen && isRouteOld !== undefined && (renews || isRouteOld),
    takesHelpers: client.isBrowser || client.hasHelper,
    repeatsSession: !client.isBrowser,
    wait: waitOf(facts),
  }
}

function waitOf({ client, writes }: ResponseFacts): Wait {
  if (writes === 'none' || (writes === 'named' && namesItsWrites(client))) return 'nothing'
  if (writes === 'unnamed') return 'caches'
  return client.isBrowser ? 'briefly' : 'owners'
}

/** The `Set-Cookie` values of a response, by kind. */
export interface DueCookies {
  readonly session: string | undefined
  /** Cookies that the client needs, such as that of its sign-on. */
  readonly others: readonly string[]
  readonly helpers: readonly string[]
}

/** The `Set-Cookie` values that a plan allows, in their order. */
export function cookieList(plan: ResponsePlan, { session, others, helpers }: DueCookies): readonly string[] {
  if (session === undefined) return plan.takesHelpers && helpers.length > 0 ? [...others, ...helpers] : others
  const cookies = [session, ...others, ...helpers]
  return plan.repeatsSession && cookies.length > 1 ? [...cookies, session] : cookies
}
