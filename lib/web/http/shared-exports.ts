/** What the adapters of all frameworks export. */

export type { SessionCookieOptions } from './cookies/cookie-options.js'
export type { CookieRouting } from './cookies/cookie-value.js'
export type { WithLazyCluster } from './requests/after-start.js'
export type { PrincipalOf } from './requests/derived-logins.js'
export type { OwnCookie } from './requests/own-cookie.js'
export type {
  ExpressMembers,
  RegenerateOptions,
  RequestSession,
  RequestSessionMethods,
  SessionCallback,
} from './requests/request-session.js'
export type { RequestTest } from './requests/request-test.js'
export { SessionHttpStats } from './requests/session-http-stats.js'
export type { SessionMove } from './requests/session-options.js'
