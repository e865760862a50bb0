/** Decides whether a principal (the user's name at login) may go on without a new login. */
export type Reauthenticate = (principal: string) => boolean | Promise<boolean>

/**
 * One login for several applications of a cluster (Tomcat: ClusterSingleSignOn). Give all applications the same
 * options. The sign-on ends with its last session, or after the `maxLifetime` of the session in which the user logged
 * in.
 */
export interface SignOnOptions {
  /** Name of the cookie that holds the sign-on. Its path is always `/`. Default `tribeline.sso`. */
  readonly name?: string
  /** Signs the sign-on cookie. All applications need the same. Default: `secret` of the middleware. */
  readonly secret?: string | readonly string[]
  /** Domain of the cookie, if the applications run on several hosts (Tomcat: cookieDomain). Default: none. */
  readonly domain?: string
  /** Default: the value in the application's `cookie` option. */
  readonly sameSite?: 'lax' | 'strict' | 'none'
  /** Default: the value in the application's `cookie` option. */
  readonly secure?: boolean | 'auto'
  /** Default: the value in the application's `cookie` option. */
  readonly partitioned?: boolean
  /**
   * When {@link reauthenticate} is called:
   *
   * - `false` (default): never.
   * - `true`: once for each session, before the session joins the sign-on.
   * - `'everyRequest'`: also for each request whose session has a principal. Tomcat's option of the same name does this
   *   if it is true.
   */
  readonly requireReauthentication?: boolean | 'everyRequest'
  /**
   * Called before the request's handler. Unless it returns true, this request continues without a login: the session
   * keeps its attributes, but its `principal` is undefined. Only with `requireReauthentication`.
   */
  readonly reauthenticate?: Reauthenticate
}
