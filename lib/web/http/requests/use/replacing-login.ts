import { SendError } from '../../../../channel/send-error.js'
import type { SendReceipt } from '../../../../channel/topic.js'
import { markEnd } from '../../../../sessions/session/end-kind.js'
import type { AnnouncedLogin, RepeatedLogins } from '../../../../sessions/session/ids/repeated-logins.js'
import type { Session } from '../../../../sessions/session/session.js'
import { sameBytes } from '../../../../sessions/session/session-delta.js'
import type { ViewOptions } from '../../../../sessions/session/session-manager.js'
import { type LoginTerms, type ReplacedSession, signOnOf } from '../../../../sessions/users/login-writer.js'
import { SIGN_ON } from '../../../../sessions/users/user-records.js'
import { principalIn } from '../commit/derived-logins.js'
import type { HttpSessions } from '../http-sessions.js'
import type { HostUsers } from '../session-host.js'

type Attributes = readonly (readonly [string, unknown])[]
type Receipt = Promise<SendReceipt>

/** One call of `login`, and what it needs from its request. */
interface LoginCall {
  readonly old: Session
  readonly principal: string
  /** The attributes to keep. Undefined: all. */
  readonly names: readonly string[] | undefined
  readonly terms: LoginTerms
  readonly sessions: HttpSessions
  readonly users: HostUsers
  readonly view: ViewOptions | undefined
  /** Undefined if no other request can repeat this login. */
  readonly repeats: RepeatedLogins | undefined
  /** Whether a session has not ended, as far as this member knows. */
  isThere(session: Session): boolean
  create(attributes: Attributes): Session
  /** Gives the application another session, and returns a function that undoes this. */
  switchTo(session: Session, from: Session): () => void
  end(session: Session): Promise<unknown> | undefined
  /** Removes a new session whose login has failed. */
  discard(session: Session): void
}

/**
 * Logs a user into a new session. The old one ends only when the login is admitted and stored, so a failure changes nothing.
 *
 * After a double click, the browser may get either response. So overlapping requests all continue in the session of the earliest login.
 */
export class ReplacingLogin {
  readonly #call: LoginCall
  #announced: Promise<void> | undefined

  constructor(call: LoginCall) {
    this.#call = call
  }

  /** Writes at once unless another session must be loaded, because applications do not always await `login`. */
  run(): Receipt {
    const { old, names, repeats } = this.#call
    const first = repeats?.overlapping[0]
    if (first !== undefined)
      return this.#withSessionOf(first, found => (found ? this.#join(found, old, this.#keptOf(old)) : this.#begin(old)))
    // A later request does not share that session, which may have passed a second factor by now. It only takes the listed attributes.
    const recent = old.key === undefined && names?.length ? repeats?.recent : undefined
    return recent === undefined
      ? this.#begin(old)
      : this.#withSessionOf(recent, found => this.#begin(found ?? old, old))
  }

  #keptOf(session: Session): Attributes {
    const { names, isThere } = this.#call
    // A guest cannot log out. So a parallel login has ended that session, even if this member has not heard of the login.
    const isOfGuest = names !== undefined && !session.isInvalidated && principalIn(session) === undefined
    return isThere(session) || (isOfGuest && session.endsInMs !== 0) ? attributesOf(session, names) : []
  }

  async #begin(...sources: Session[]): Receipt {
    const { old, principal, repeats, terms, create, isThere } = this.#call
    const own = create(sources.flatMap(source => this.#keptOf(source)))
    if (isThere(old) && principalIn(old) === principal) own.setReserved(SIGN_ON, old.reserved(SIGN_ON))
    const receipt = await this.#logIn(own, old)
    if (terms.ack !== 'none') await this.#announced
    const first = repeats?.overlapping[0]
    if (first === undefined || first.id === own.id) return receipt
    // Another member has made the same login before it heard of this one. If the move fails, both sessions stay valid.
    return await this.#withSessionOf(first, async found =>
      found && own.isValid ? await this.#join(found, own, attributesOf(own)) : receipt,
    ).catch(() => receipt)
  }

  #join(session: Session, from: Session, attributes: Attributes): Receipt {
    for (const [name, value] of attributes) if (!session.has(name) || hasChanged(from, name)) session.set(name, value)
    return this.#logIn(session, from)
  }

  /** Calls `use` with the session of another request's login, or with undefined if that has ended or cannot be loaded. */
  #withSessionOf({ id, token }: AnnouncedLogin, use: (found: Session | undefined) => Receipt): Receipt {
    const { sessions, view, principal, isThere } = this.#call
    const find = (): Receipt => {
      const found = sessions.find(id, view)
      return use(found?.principal === principal && isThere(found) && !sessions.isOutdated(found) ? found : undefined)
    }
    const loading = sessions.hasAllLocally ? sessions.whenCaughtUp(token) : sessions.load(id, [token])
    return loading === undefined ? find() : loading.then(find, () => use(undefined))
  }

  async #logIn(session: Session, from: Session): Receipt {
    const { principal, terms, sessions, users, repeats, switchTo, discard } = this.#call
    let switchBack: (() => void) | undefined
    let ended: { readonly receipt: Promise<unknown> | undefined } | undefined
    const replaces: ReplacedSession = {
      includes: ({ key, id }) =>
        key !== session.key && (key === from.key || repeats?.overlapping.some(login => login.id === id) === true),
      written: () => {
        if (switchBack !== undefined) return
        switchBack = switchTo(session, from)
        if (session.isNew && from.key !== undefined) this.#announced = repeats?.announce(session, sessions.clusterMs())
      },
      end: () => {
        replaces.written()
        ended ??= { receipt: this.#end(from, session) }
      },
    }
    try {
      const replacing: LoginTerms = { ...terms, keepId: true, replaces }
      const receipt = await users.login(session, principal, replacing)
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
  #end(old: Session, next: Session): Promise<unknown> | undefined {
    const hadUser = principalIn(old) !== undefined
    markEnd(old, 'replaced')
    const keepsSignOn = signOnOf(old) !== undefined && signOnOf(old) === signOnOf(next)
    // Without a principal, the end is no logout, which would end the sign-on.
    if (keepsSignOn && !old.isInvalidated) old.principal = undefined
    const receipt = this.#call.end(old)?.catch(() => {})
    return hadUser ? receipt : undefined
  }
}

/** Those of the named attributes that a session has. */
export function attributesOf(session: Session, names: readonly string[] = session.names()): Attributes {
  return names.filter(name => session.has(name)).map(name => [name, session.get(name)])
}

/** Whether a request has changed an attribute. One that is not replicated counts as changed. */
function hasChanged({ pendingDelta: delta }: Session, name: string): boolean {
  const stored = delta.scope.stored(name) as string
  const before = delta.base(stored)
  return before === undefined || !sameBytes(before, delta.encoded(stored, delta.get(name)))
}
