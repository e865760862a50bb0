import { Buffer } from 'node:buffer'
import { InvalidOptionError, LoginRefusedError } from '../../../base/errors.js'
import { custom, type OptionRule } from '../../../base/options.js'
import { warn } from '../../../base/warnings.js'
import type { SendReceipt } from '../../../channel/topic.js'
import { decodeText, encodeText, isTextOf } from '../../../channel/wire/text.js'
import type { CommitOptions } from '../../../sessions/session/delta-manager-options.js'
import { LINEAGE } from '../../../sessions/session/ids/id-history.js'
import { PRINCIPAL, PRINCIPAL_BYTES_MAX } from '../../../sessions/session/principal.js'
import { PUBLIC_ID, type Session } from '../../../sessions/session/session.js'
import { WHY } from '../../../sessions/session/session-invalidation.js'
import type { ViewOptions } from '../../../sessions/session/session-manager.js'
import { type LoginTerms, signOnOf } from '../../../sessions/users/login-writer.js'
import { SIGN_ON } from '../../../sessions/users/user-records.js'
import type { Users } from '../../../sessions/users/users.js'
import type { StoreHost } from '../session-host.js'

/** Returns the user that a session with these attributes belongs to, or nothing. It must not change them. */
// biome-ignore lint/suspicious/noExplicitAny: an application's attributes have the application's types.
export type PrincipalOf = (session: Readonly<Record<string, any>>) => string | number | null | undefined

/** The rule of the option `principalOf`. */
export const PRINCIPAL_OF: OptionRule<unknown> = custom<unknown>(
  undefined,
  'a function',
  one => typeof one === 'function',
)

type Attributes = Pick<ReadonlyMap<string, unknown>, 'get'>

const PASSPORT = 'passport'
const PRINCIPAL_DROPPED =
  'regenerate has kept an attribute that names the user, but not the login, so endAll and maxSessions miss the new session. ' +
  'Use regenerate({ keep: true }), call login again, or set the option principalOf'

/** Keeps the principal of a session equal to the user in its attributes, unless the application has called `login`. */
export class DerivedLogins {
  readonly #host: StoreHost
  readonly #principalOf: PrincipalOf | undefined
  readonly #view: ViewOptions | undefined
  /** New sessions whose attributes name the principal of the session that they continue. */
  readonly #withKeptUser = new WeakSet<Session>()
  /** For new sessions that continue another one: its principal, and the user that the kept attributes name. */
  readonly #formerUsers = new WeakMap<Session, readonly (string | undefined)[]>()
  readonly #guests = new WeakMap<Session, string>()

  /** Without `principalOf`, Passport's user counts. `view`: how the application sees its sessions. */
  constructor(host: StoreHost, principalOf: PrincipalOf | undefined, view: ViewOptions | undefined) {
    this.#host = host
    this.#principalOf = principalOf
    this.#view = view
    if (principalOf !== undefined) host.sessions.namesUsers = true
  }

  /** Whether the next {@link commit} is a login. The other members may have to be asked for that. */
  isLoginDue(session: Session): boolean {
    try {
      const user = this.#userIn(session)
      return user !== undefined && this.#hasChanged(session, user)
    } catch {
      // The commit reports the error of `principalOf`.
      return false
    }
  }

  /** Whether the next {@link commit} of a session without changes would leave the principal as it is. */
  isUpToDate(session: Session): boolean {
    // Such a commit can only add a missing principal. But it also reports the errors of `principalOf`.
    if (this.#principalOf === undefined && session.reserved(PRINCIPAL) !== undefined) return true
    try {
      const user = this.#userIn(session)
      return hasPrincipal(session, user) || (user === undefined && !this.#hasChanged(session, user))
    } catch {
      // The commit reports the error of `principalOf`.
      return false
    }
  }

  /** The user that these attributes name. Undefined if `principalOf` throws, because the commit reports that. */
  namedIn(attributes: Attributes): string | undefined {
    try {
      return this.#userIn({ pendingDelta: attributes })
    } catch {
      return undefined
    }
  }

  /** The principal that a session has, or gets with its next {@link commit}. */
  userOf(session: Session): string | undefined {
    if (session.isInvalidated) return undefined
    return this.isLoginDue(session) ? this.#userIn(session) : session.principal
  }

  /** The user that {@link commit} has logged into this view, if it had none before. */
  guestOf(session: Session): string | undefined {
    return this.#guests.get(session)
  }

  /** Call it if `regenerate` has given a new session attributes of one with this principal. */
  kept(session: Session, principal: string | undefined): void {
    this.#formerUsers.set(session, [principal, this.namedIn(session.pendingDelta)])
    if (principal !== undefined && [...session.entries()].some(([, value]) => userIn(value) === principal))
      this.#withKeptUser.add(session)
  }

  /** Whether the request has put another user into what `regenerate` has kept. A logout of the former user does not end that login. */
  hasNextUser(session: Session): boolean {
    const former = session.key === undefined ? this.#formerUsers.get(session) : undefined
    const user = former && this.namedIn(session.pendingDelta)
    return user !== undefined && former?.includes(user) === false
  }

  /** As `DeltaManager.commit`. Fails as `Users.login` does if the session has got a user. */
  commit(session: Session, options: CommitOptions): Promise<SendReceipt> | undefined {
    const { sessions, users } = this.#host
    // A cached copy was loaded again before this call, so it is right about that.
    if (sessions.load !== undefined && sessions.hasTimedOut(session)) return sessions.discard(session)
    const user = this.#userIn(session)
    if (this.#hasChanged(session, user)) {
      if (user !== undefined && hasPrincipal(session, undefined)) this.#guests.set(session, user)
      if (this.hasNextUser(session)) session.setReserved(LINEAGE, undefined)
      if (user !== undefined && users !== undefined) return this.#login(users, session, user, options)
      session.principal = user
      if (user === undefined && session.key !== undefined) session.setReserved(WHY, encodeText('logout'))
      const signOn = signOnOf(session)
      if (signOn !== undefined) {
        // The session leaves the sign-on first, so that it does not end with it.
        session.setReserved(SIGN_ON, undefined)
        return sessions.logouts.signOff(signOn, sessions.commit(session, options))
      }
    } else if (user !== undefined && hasPrincipal(session, undefined) && isWritable(session)) {
      // The user has logged in under an earlier release. No limit may refuse that now.
      session.principal = user
    }
    if (session.key === undefined && this.#withKeptUser.has(session) && principalIn(session) === undefined)
      warn('TRIBELINE_PRINCIPAL_DROPPED', PRINCIPAL_DROPPED)
    const receipt = sessions.commit(session, options)
    if (receipt === undefined || user === undefined || !hasPrincipal(session, user)) return receipt
    if (sessions.history.principalOf(session) !== user) this.#reconcile(session, user)
    return receipt
  }

  /**
   * Gives a session its principal if the user has logged in under another library or an earlier release. A store needs this, because
   * a request that only reads commits nothing, and `endAll` would miss its session.
   */
  adopt(session: Session): void {
    try {
      const user = hasPrincipal(session, undefined) && isWritable(session) ? this.#userIn(session) : undefined
      if (user !== undefined) this.#reconcile(session, user)
    } catch {
      // The next commit reports the error.
    }
  }

  /** A slow request can write its user over that of a later one. Then the principal must follow, or `endAll` would miss the session. */
  #reconcile({ id }: Session, user: string): void {
    const { sessions } = this.#host
    const stored = sessions.find(id, this.#view)
    if (stored === undefined || principalIn(stored) === user || this.#userIn(stored) !== user) return
    stored.principal = user
    sessions.commit(stored, { ack: 'none', detect: 'set' })?.catch(() => {})
  }

  #login(
    users: Users,
    session: Session,
    user: string,
    { storeEmpty, ...options }: CommitOptions,
  ): Promise<SendReceipt> | undefined {
    const undo = (error: unknown): never => {
      if (!(error instanceof LoginRefusedError)) throw error
      // If two logins meet, the attributes of the refused one are stored already.
      if (session.isValid && this.#storedUserOf(session) === user) session.invalidate({ why: 'limit' })
      else if (this.#principalOf === undefined) session.pendingDelta.delete(PASSPORT)
      throw error
    }
    try {
      // The application decides on the id. Passport has just replaced it.
      const terms: LoginTerms = { ...options, keepId: !hasIdOfFormerUser(session), keepsDeadline: true }
      return users.loginWith(session, user, terms)?.catch(undo)
    } catch (error) {
      return undo(error)
    }
  }

  /** Whether this request has changed the user, and the principal is not from an explicit login. */
  #hasChanged(session: Session, user: string | undefined): boolean {
    if (hasPrincipal(session, user) || !isWritable(session)) return false
    const before = this.#storedUserOf(session)
    return before !== user && (hasPrincipal(session, undefined) || hasPrincipal(session, before))
  }

  #storedUserOf({ key, id }: Session): string | undefined {
    const stored = key === undefined ? undefined : this.#host.sessions.find(id, this.#view)
    return stored && this.#userIn(stored)
  }

  #userIn({ pendingDelta }: { readonly pendingDelta: Attributes }): string | undefined {
    if (this.#principalOf !== undefined) {
      const get = (_: object, name: string | symbol): unknown =>
        typeof name === 'string' ? pendingDelta.get(name) : undefined
      const user = this.#principalOf(new Proxy({}, { get }))
      const principal = asPrincipal(user)
      if (principal !== undefined || !user) return principal
      throw new InvalidOptionError(
        'principalOf',
        `a function that returns a number, up to ${PRINCIPAL_BYTES_MAX} bytes of text, or nothing`,
        typeof user,
      )
    }
    const stored = pendingDelta.get(PASSPORT) as { user?: unknown } | undefined
    // @fastify/passport stores the user itself, and not an object with `user`.
    return userIn(stored?.user ?? stored)
  }
}

function userIn(value: unknown): string | undefined {
  return asPrincipal(value) ?? asPrincipal((value as { id?: unknown } | undefined)?.id)
}

/** Also if the request may not see it. */
export function principalIn(session: Session): string | undefined {
  const bytes = session.reserved(PRINCIPAL)
  return bytes && decodeText(bytes)
}

/** Compares without decoding, because nearly every request asks this. */
function hasPrincipal(session: Session, user: string | undefined): boolean {
  const bytes = session.reserved(PRINCIPAL)
  return bytes === undefined || user === undefined ? bytes === user : isTextOf(bytes, user)
}

/** Whether this request has changed the id while another user was logged in. A request of that user can get the same id. */
function hasIdOfFormerUser(session: Session): boolean {
  const loadedId = session.reserved(PUBLIC_ID)
  return loadedId !== undefined && principalIn(session) !== undefined && decodeText(loadedId) !== session.id
}

function isWritable(session: Session): boolean {
  return session.isValid && !session.isReadOnly
}

function asPrincipal(user: unknown): string | undefined {
  // An ObjectId of MongoDB is stored as its JSON.
  const value = (user as { toJSON?(): unknown } | undefined)?.toJSON?.() ?? user
  const text = typeof value === 'number' || typeof value === 'bigint' ? String(value) : value
  return typeof text === 'string' && text !== '' && Buffer.byteLength(text) <= PRINCIPAL_BYTES_MAX ? text : undefined
}
