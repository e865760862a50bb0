import { InvalidOptionError } from '../../../base/errors.js'
import { warn } from '../../../base/warnings.js'
import type { WaitingClient } from '../../../sessions/contract/session-backend.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import type { Session } from '../../../sessions/session/session.js'
import type { Users } from '../../../sessions/users/users.js'
import { cookieIn, isCookieName } from '../../cookies/cookie-header.js'
import type { SessionCookieOptions } from '../../cookies/cookie-options.js'
import { type ClientConnection, SessionCookie, secretsOf } from '../../cookies/session-cookie.js'
import type { Started } from '../admit/after-start.js'
import { MissingWrites } from '../admit/missing-writes.js'
import type { SessionOptions } from '../session-options.js'
import type { Reauthenticate, SignOnOptions } from './sign-on-options.js'

const UNKNOWN_SERVER =
  'A sign-on is refused, because the server that began it has stopped or is not in this group. Its user must log in again. ' +
  'If your servers cannot reach each other, use sticky sessions or remove the option signOn'

/** The sign-ons of one application, as its option `signOn` says. Holds everything that is the same for all requests. */
export class SignOnGate {
  readonly users: Users
  readonly sessions: DeltaManager
  readonly cookie: SessionCookie
  readonly reauthenticate: Reauthenticate | undefined
  /** Whether `reauthenticate` is called for every request, and not only when a session joins the sign-on. */
  readonly asksAlways: boolean
  /** Whether a session joins a sign-on only after `reauthenticate` or a database has agreed. */
  readonly needsApproval: boolean
  readonly missing: MissingWrites
  readonly #prefix: string

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor({ cluster, secret, cookie = {}, signOn, catchUpMs }: Started<SessionOptions<never>>) {
    const options: SignOnOptions = typeof signOn === 'object' ? signOn : {}
    const unknown = Object.keys(options).find(name => !NAMES.includes(name))
    if (unknown !== undefined || (signOn !== true && typeof signOn !== 'object')) {
      throw new InvalidOptionError('signOn', `true, or an object of ${NAMES.join(', ')}`, unknown ?? signOn)
    }
    const { name = 'tribeline.sso', requireReauthentication = false, reauthenticate } = options
    const asksAlways = requireReauthentication === 'everyRequest'
    if (typeof requireReauthentication !== 'boolean' && !asksAlways) {
      const expected = "true, false or 'everyRequest'"
      throw new InvalidOptionError('signOn.requireReauthentication', expected, requireReauthentication)
    }
    const asks = requireReauthentication !== false
    if (asks !== (typeof reauthenticate === 'function')) {
      const expected = asks ? 'a function' : 'left out without requireReauthentication'
      throw new InvalidOptionError('signOn.reauthenticate', expected, reauthenticate)
    }
    if (!isCookieName(name)) throw new InvalidOptionError('signOn.name', 'a name that a cookie may have', name)
    this.users = cluster.users
    this.sessions = cluster.sessions
    this.reauthenticate = reauthenticate
    this.asksAlways = asksAlways
    this.needsApproval = asks || cluster.users.confirmSignOn !== undefined
    this.missing = new MissingWrites(cluster.sessions, catchUpMs)
    const secrets = secretsOf(options.secret ?? secret, cluster.cookieSecrets)
    this.cookie = new SessionCookie(name, secrets, cookieOptions(options, cookie))
    this.#prefix = `${name}=`
  }

  /** The sign-on that the client's cookie names. Undefined if there is none or its signature is wrong. */
  read(header: string | undefined): SentSignOn | undefined {
    if (header === undefined || cookieIn(header, this.#prefix) === undefined) return undefined
    const sent = this.cookie.read(header, undefined, texts => texts.find(text => this.#isLive(text)))
    const [id, token] = sent.id?.split('~') ?? []
    return id === undefined || token === undefined ? undefined : { id, token, isCurrent: sent.isCurrent }
  }

  /** Whether the sign-on exists or may still arrive. */
  #isLive(text: string): boolean {
    const [id = '', token = ''] = text.split('~')
    return this.users.signedOn(id) !== undefined || this.sessions.whereabouts(token) === 'coming'
  }

  issue(id: string, session: Session, secure: boolean): string {
    return this.cookie.issue(`${id}~${this.users.signOnToken(session)}`, secure)
  }
}

interface SentSignOn {
  /** Secret. */
  readonly id: string
  /** Names the write that created the sign-on. It tells a member that lacks the sign-on whether it may still arrive. */
  readonly token: string
  /** Whether the cookie is signed with the first secret. */
  readonly isCurrent: boolean
}

/** The sign-on of one request's client. */
export class SignOnVisit {
  readonly #gate: SignOnGate
  readonly #header: string | undefined
  #sent: SentSignOn | undefined
  #isRead = false
  /** Whether the client may need another cookie now. */
  #hasChanged = false
  /** The principal that {@link approve} has accepted. */
  #approved: string | undefined
  #isLate = false

  constructor(gate: SignOnGate, header: string | undefined) {
    this.#gate = gate
    this.#header = header
  }

  /** Waits for a sign-on that may still arrive. Resolves with whether the request may go on. Undefined: nothing to wait for. */
  whenArrived(client: WaitingClient): Promise<boolean> | undefined {
    const { sessions, missing } = this.#gate
    const { sent } = this
    if (sent === undefined || sessions.whereabouts(sent.token) !== 'coming') return undefined
    this.#isLate = true
    return Promise.resolve(missing.waitFor(sent.token, client)).then(() => {
      this.#isLate = sessions.whereabouts(sent.token) !== 'here'
      return !missing.refuses(sent.token)
    })
  }

  /** Whether the sign-on has still not arrived. It may exist all the same. */
  get isLate(): boolean {
    return this.#isLate
  }

  /** Whether {@link approve} may call the application or the database. */
  get mayAsk(): boolean {
    const { needsApproval, asksAlways } = this.#gate
    return needsApproval && (this.sent !== undefined || (asksAlways && this.#header !== undefined))
  }

  /** Whether it may do so also for a session that joins no sign-on. */
  get asksAlways(): boolean {
    return this.#gate.asksAlways
  }

  /**
   * Asks the application whether the principal may go on: that of the session, or of the sign-on that it will join.
   * Call it before {@link join}. Rejects with the application's error.
   */
  async approve(find: () => Session | undefined): Promise<void> {
    const { reauthenticate, asksAlways } = this.#gate
    const own = find()?.principal
    if (own !== undefined && !asksAlways) return
    const principal = own ?? (await this.#confirmed())
    if (principal === undefined) return
    if (reauthenticate === undefined || (await reauthenticate(principal)) === true) this.#approved = principal
  }

  /** The principal of the client's sign-on, if the database agrees. Without its response, the request is stale. */
  async #confirmed(): Promise<string | undefined> {
    if (this.sent === undefined) return undefined
    if (this.#isOutside(this.sent)) warn('TRIBELINE_SIGN_ON', UNKNOWN_SERVER)
    try {
      return (await this.#gate.users.confirmSignOn?.(this.sent.id)) === false ? undefined : this.#signedOn()
    } catch {
      this.#isLate = true
      return undefined
    }
  }

  /** Logs a session in as the principal of the client's sign-on, if it has no principal yet. */
  join(session: Session): void {
    if (session.principal !== undefined || session.isReadOnly || this.sent === undefined) return
    const { needsApproval, users } = this.#gate
    const principal = this.#signedOn()
    if (needsApproval && principal !== undefined && principal !== this.#approved) return
    if (users.join(session, this.sent.id) === undefined) this.#hasChanged = true
  }

  /** If the request needs approval and did not get it, it sees the session without its principal. */
  hideUnapproved(session: Session): void {
    const { principal } = session
    if (this.#gate.asksAlways && principal !== undefined && principal !== this.#approved)
      session.isPrincipalHidden = true
  }

  /** Call it when the request has logged its session in. */
  loggedIn(principal: string): void {
    this.#hasChanged = true
    this.#approved = principal
  }

  #signedOn(): string | undefined {
    return this.sent === undefined ? undefined : this.#gate.users.signedOn(this.sent.id)
  }

  cookies(session: Session, client: ClientConnection): readonly string[] {
    const isCurrent = this.sent?.isCurrent !== false
    if (!this.#hasChanged && !session.isInvalidated && isCurrent) return []
    const { users, cookie } = this.#gate
    users.settle()
    const id = session.isValid ? users.signOnOf(session) : undefined
    if (id !== undefined)
      return id === this.sent?.id && isCurrent ? [] : [this.#gate.issue(id, session, client.isSecure)]
    const { sent } = this
    const hasEnded = sent !== undefined && (this.#isOver(sent) || (session.isInvalidated && this.#isOutside(sent)))
    return hasEnded ? [cookie.clear(client.isSecure)] : []
  }

  /** Whether the sign-on is of a server that shares only the database with this one. */
  #isOutside({ token }: SentSignOn): boolean {
    const { users, sessions } = this.#gate
    return users.confirmSignOn !== undefined && ['missing', 'out of reach'].includes(sessions.whereabouts(token))
  }

  /** Whether the sign-on has ended. If it is only unknown here, it may still exist at another member. */
  #isOver({ id, token }: SentSignOn): boolean {
    const { users, sessions } = this.#gate
    return users.signedOn(id) === undefined && sessions.whereabouts(token) === 'here'
  }

  get sent(): SentSignOn | undefined {
    if (!this.#isRead) this.#sent = this.#gate.read(this.#header)
    this.#isRead = true
    return this.#sent
  }
}

const NAMES: readonly string[] = [
  'name',
  'secret',
  'domain',
  'sameSite',
  'secure',
  'partitioned',
  'requireReauthentication',
  'reauthenticate',
] satisfies (keyof SignOnOptions)[]

function cookieOptions(options: SignOnOptions, application: SessionCookieOptions): SessionCookieOptions {
  const {
    domain,
    sameSite = application.sameSite,
    secure = application.secure,
    partitioned = application.partitioned,
  } = options
  const given = Object.entries({ domain, sameSite, secure, partitioned }).filter(([, value]) => value !== undefined)
  return { path: '/', ...(Object.fromEntries(given) as SessionCookieOptions) }
}
