/** What the adapters of all frameworks export. */

export type { SessionCookieOptions } from './cookies/cookie-options.js'
export type { CookieRouting } from './cookies/cookie-value.js'
export type { PrincipalOf } from './requests/commit/derived-logins.js'
export type { RequestTest } from './requests/request-test.js'
export { SessionHttpStats } from './requests/session-http-stats.js'
export type { SessionMove } from './requests/session-options.js'
export type { OwnCookie } from './requests/use/own-cookie.js'
export type {
  ExpressMembers,
  RegenerateOptions,
  RequestLoginOptions,
  RequestSession,
  RequestSessionMethods,
} from './requests/use/request-session.js'
export type { SessionCallback } from './requests/use/session-callbacks.js'
