import { SendError } from '../../../channel/send-error.js'
import type { SendReceipt } from '../../../channel/topic.js'
import { sendEarly } from '../../../channel/transport/batched-run.js'
import type { AnnouncedLogin, RepeatedLogins } from '../../../sessions/session/ids/repeated-logins.js'
import type { Session } from '../../../sessions/session/session.js'
import type { ViewOptions } from '../../../sessions/session/session-manager.js'
import { type LoginTerms, type ReplacedSession, signOnOf } from '../../../sessions/users/login-writer.js'
import { SIGN_ON } from '../../../sessions/users/user-records.js'
import type { Users } from '../../../sessions/users/users.js'
import { principalIn } from '../commit/derived-logins.js'
import type { HttpSessions } from '../http-sessions.js'
import { type Attributes, attributesOf, hasChanged, latestOf } from './kept-attributes.js'
import { presentOf } from './present-view.js'

type Receipt = Promise<SendReceipt>

/** One call of `login`, and what it needs from its request. */
interface LoginCall {
  readonly old: Session
  readonly principal: string
  /** The attributes to keep. Undefined: all. */
  readonly names: readonly string[] | undefined
  readonly terms: LoginTerms
  readonly sessions: HttpSessions
  readonly users: Users
  readonly view: ViewOptions | undefined
  /** Undefined if no other request can repeat this login. */
  readonly repeats: RepeatedLogins | undefined
  /** Whether a session has not ended, as far as this member knows. */
  isThere(session: Session): boolean
  /** Whether the response can still get another cookie. */
  maySwitch(): boolean
  create(attributes: Attributes): Session
  /** Gives the application another session, and returns a function that undoes this. */
  switchTo(session: Session, from: Session): () => void
  end(session: Session): Promise<unknown> | undefined
  /** Removes a new session whose login has failed. */
  discard(session: Session): void
}

/** Logs a user into a new session. The old one ends only when the login is admitted and stored, so a failure changes nothing. */
export class ReplacingLogin {
  readonly #call: LoginCall
  /** Whether the old session had ended before this login, and not because another login has replaced it. */
  #followsEnd = false
  #announced: Promise<void> | undefined

  constructor(call: LoginCall) {
    this.#call = call
  }

  /** Writes at once, because applications do not always await `login`. */
  async run(): Receipt {
    const { names } = this.#call
    return await (names === undefined ? this.#keepAll() : this.#keepListed(names))
  }

  /** The request gets a session of its own, with the values that its handler could check. */
  async #keepListed(names: readonly string[]): Receipt {
    const { old, terms, sessions, repeats, isThere } = this.#call
    const hadUser = principalIn(old) !== undefined
    const seen = old.isInvalidated ? [] : attributesOf(old, names)
    // On a member with a cache, a second click must load the first one to check its logout, or to share its sign-on.
    if ((hadUser || terms.signOn) && old.key !== undefined && !sessions.hasAllLocally && repeats?.replacing.length)
      await Promise.all(repeats.replacing.map(login => this.#load(login)))
    const mayKeep = isThere(old) || (!old.isInvalidated && this.#isReplaced(hadUser))
    this.#followsEnd = old.key === undefined ? !repeats?.replacing.length : !mayKeep
    // A late second click has found no session. It reads the first login now, because that one may end meanwhile.
    const recent = old.key === undefined && names.length > 0 ? (repeats?.recent ?? []) : []
    const listedIn = (found: (Session | undefined)[]): Attributes =>
      found
        .filter(one => one !== undefined)
        .slice(0, 1)
        .flatMap(first => attributesOf(first, names))
    const copied = listedIn(recent.map(login => this.#find(login)))
    const loading = Promise.all(recent.map(login => this.#load(login)))
    const own = this.#create([...copied, ...(mayKeep ? seen : [])], mayKeep)
    // A browser has one sign-on, so that its logout reaches the applications that have joined since the first click.
    const other = repeats?.overlapping.map(login => this.#find(login)).find(Boolean)
    if (other !== undefined) own.setReserved(SIGN_ON, other.reserved(SIGN_ON))
    const receipt = await this.#logIn(own, old)
    // The end of the old session can arrive before the notice of the login that has replaced it.
    if (!mayKeep) await this.#announced
    const late = !mayKeep && this.#isReplaced(hadUser) ? seen : copied.length > 0 ? [] : listedIn(await loading)
    for (const [name, value] of own.isValid ? late : []) if (!own.has(name)) own.set(name, value)
    return receipt
  }

  /** Whether only a parallel login has ended the old session. A user's attributes also end with the logout of that login. */
  #isReplaced(hadUser: boolean): boolean {
    const { sessions, repeats } = this.#call
    // Standalone servers that share a database cannot tell why a session has ended.
    if (sessions.history.isStandalone === true && !sessions.hasAllLocally && !hadUser) return true
    return repeats?.replacing.some(login => !hadUser || repeats.isNew(login) || this.#findOfAnyUser(login)) === true
  }

  /** Stands in for a new id where the cluster cannot give one. As with a new id, the requests of a double click share one session. */
  async #keepAll(): Receipt {
    const { old, sessions, view, repeats, isThere } = this.#call
    const stored = old.key === undefined ? undefined : sessions.manager.find(old.id, view)
    const kept = isThere(old) ? latestOf(old, stored?.principal === principalIn(old) ? stored : undefined) : []
    const first = this.#find(repeats?.overlapping[0])
    if (first !== undefined) return await this.#join(first, old, kept)
    this.#followsEnd = !isThere(old)
    const own = this.#create(kept, isThere(old))
    const receipt = await this.#logIn(own, old)
    // If this fails, both sessions stay valid.
    return (await this.#followEarlier(own).catch(() => undefined)) ?? receipt
  }

  #create(attributes: Attributes, mayKeepSignOn: boolean): Session {
    const { old, principal, create } = this.#call
    const own = create(attributes)
    if (mayKeepSignOn && principalIn(old) === principal) own.setReserved(SIGN_ON, old.reserved(SIGN_ON))
    return own
  }

  /** Moves on to the session of an earlier login that this member had not heard of, or had to load. */
  async #followEarlier(own: Session): Promise<SendReceipt | undefined> {
    const { repeats, terms, maySwitch } = this.#call
    if (terms.ack !== 'none') await this.#announced
    const first = repeats?.overlapping[0]
    const found = first?.id === own.id ? undefined : await this.#load(first)
    return found && own.isValid && maySwitch() ? await this.#join(found, own, attributesOf(own)) : undefined
  }

  #join(session: Session, from: Session, attributes: Attributes): Receipt {
    for (const [name, value] of attributes) if (!session.has(name) || hasChanged(from, name)) session.set(name, value)
    return this.#logIn(session, from)
  }

  async #load(login: AnnouncedLogin | undefined): Promise<Session | undefined> {
    const { sessions } = this.#call
    const loading =
      login &&
      (sessions.hasAllLocally
        ? sessions.manager.whenCaughtUp(login.token)
        : sessions.manager.load?.(login.id, [login.token]))
    if (loading !== undefined) await loading.catch(() => {})
    return this.#find(login)
  }

  /** The session of another request's login, unless it has ended or has another id or user by now. */
  #find(login: AnnouncedLogin | undefined): Session | undefined {
    const found = this.#findOfAnyUser(login)
    return found?.principal === this.#call.principal ? found : undefined
  }

  #findOfAnyUser(login: AnnouncedLogin | undefined): Session | undefined {
    const { sessions, view, isThere } = this.#call
    const found = login && sessions.manager.find(login.id, view)
    return found && isThere(found) && !sessions.isOutdated(found) ? found : undefined
  }

  async #logIn(session: Session, from: Session): Receipt {
    const { principal, names, terms, sessions, users, repeats, switchTo, discard } = this.#call
    let switchBack: (() => void) | undefined
    let ended: { readonly receipt: Promise<unknown> | undefined } | undefined
    const overlaps = (id: string | undefined): boolean => repeats?.overlapping.some(login => login.id === id) === true
    const replaces: ReplacedSession = {
      view: from,
      includes: ({ key, id }) =>
        key !== session.key &&
        (key === from.key || key === presentOf(session).key || (names === undefined && overlaps(id))),
      announce: () => {
        if (session.isNew && (from.key !== undefined || repeats?.overlapping.length))
          this.#announced ??= repeats?.announce(session, sessions.manager.clusterMs(), this.#followsEnd)
      },
      written: () => {
        if (switchBack !== undefined) return
        switchBack = switchTo(session, from)
        replaces.announce()
        if (this.#announced !== undefined) sendEarly()
      },
      end: () => {
        replaces.written()
        ended ??= { receipt: this.#end(from) }
      },
    }
    try {
      const replacing: LoginTerms = { ...terms, keepId: true, replaces }
      const receipt = await users.loginWith(session, principal, replacing)
      replaces.end()
      await ended?.receipt
      return receipt as SendReceipt
    } catch (error) {
      // The login was written if only its acknowledgements are missing.
      if (error instanceof SendError) replaces.end()
      if (ended !== undefined) throw error
      switchBack?.()
      if (session.isNew && session.isValid && !session.isReadOnly) discard(session)
      throw error
    }
  }

  /** Returns a promise if the session had a user, who must not be listed with it after the login. The response reports a failure. */
  #end(old: Session): Promise<unknown> | undefined {
    const hadUser = principalIn(old) !== undefined
    old.endKind = 'replaced'
    if (old !== this.#call.old && old.isValid) {
      // No client has had this duplicate. It loses its user first, so that no listener hears of a logout.
      old.principal = undefined
      this.#call.sessions.manager.commit(old)
    }
    const keepsSignOn = signOnOf(old) !== undefined && principalIn(old) === this.#call.principal
    // Without a principal, the end is no logout, which would end the sign-on.
    if (keepsSignOn && !old.isInvalidated) old.principal = undefined
    const receipt = this.#call.end(old)?.catch(() => {})
    return hadUser ? receipt : undefined
  }
}
