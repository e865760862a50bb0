import { SessionEndedError } from '../../base/errors.js'
import type { Timer } from '../../base/runtime/runtime.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import { digestOf } from './ids/history-table.js'
import { PRINCIPAL } from './principal.js'
import type { SessionEnvironment } from './session-environment.js'
import { type SessionWhy, whyOf } from './session-invalidation.js'
import { ENDS_AT, readNumber } from './session-numbers.js'

interface Watched {
  readonly controller: AbortController
  /** A digest of the principal. */
  user?: string | undefined
  deadline?: Timer | undefined
}

interface SessionSignalsDeps extends SessionEnvironment {
  readonly history?: { onUserLeft(listener: (key: RecordKey, user: string) => void): void }
}

/** The abort signals behind `Session.signal`. It listens to the store only while there is one. */
export class SessionSignals {
  readonly #deps: SessionEnvironment
  readonly #watch: (key: RecordKey) => void
  readonly #watched = new Map<RecordKey, Watched>()
  #unsubscribe: (() => void) | undefined

  /** `watch` is called for each session, which another member may own. */
  constructor(deps: SessionSignalsDeps, watch: (key: RecordKey) => void = () => {}) {
    this.#deps = deps
    this.#watch = watch
    deps.history?.onUserLeft((key, user) => this.#userLeft(key, user))
  }

  /** Returns the signal of a stored session. All views share it, unless they have loaded a `principal` who has left the session since. */
  of(key: RecordKey, principal?: Uint8Array): AbortSignal {
    if (principal !== undefined && userOf(principal) !== userOf(this.#deps.store.attribute(key, PRINCIPAL)))
      return AbortSignal.abort(new SessionEndedError('logout'))
    return (this.#watched.get(key)?.controller ?? this.adopt(key, new AbortController())).signal
  }

  /** Uses this controller for a session that has just been stored. */
  adopt(key: RecordKey, controller: AbortController): AbortController {
    const watched = { controller }
    this.#watched.get(key)?.deadline?.cancel()
    this.#watched.set(key, watched)
    this.#unsubscribe ??= this.#deps.onChange(change => this.#changed(change))
    this.#watch(key)
    this.#follow(key, watched)
    return controller
  }

  /** A session has lost its user, whose name has this digest. The cache of this member may not show that. */
  #userLeft(key: RecordKey, user: string): void {
    if (this.#watched.get(key)?.user === user) this.#abort(key, 'logout')
  }

  #changed(change: RecordChange): void {
    const { key, kind, names, reason } = change
    const watched = this.#watched.get(key)
    if (watched === undefined || reason === 'moved') return
    if (kind === 'removed') this.#abort(key, whyOf(change))
    else if (kind === 'created' || names.includes(PRINCIPAL) || names.includes(ENDS_AT)) this.#follow(key, watched)
  }

  /** Takes the user and the deadline from the stored session. */
  #follow(key: RecordKey, watched: Watched): void {
    const { clock, store } = this.#deps
    const user = userOf(store.attribute(key, PRINCIPAL))
    if (watched.user !== undefined && watched.user !== user) return this.#abort(key, 'logout')
    watched.user = user
    watched.deadline?.cancel()
    const endsAt = readNumber(store.attribute(key, ENDS_AT))
    if (endsAt === undefined) return
    const wait = (): void => {
      const leftMs = endsAt - this.#deps.clusterMs()
      if (leftMs > 0) watched.deadline = clock.setTimer(leftMs, wait)
      else this.#abort(key, 'expired')
    }
    wait()
  }

  #abort(key: RecordKey, why: SessionWhy): void {
    const watched = this.#watched.get(key)
    this.#watched.delete(key)
    if (this.#watched.size === 0) {
      this.#unsubscribe?.()
      this.#unsubscribe = undefined
    }
    watched?.deadline?.cancel()
    watched?.controller.abort(new SessionEndedError(why))
  }
}

/** The digest of a stored principal. */
export function userOf(principal: Uint8Array | undefined): string | undefined {
  return principal && digestOf(decodeText(principal))
}
