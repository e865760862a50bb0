import { SessionEndedError } from '../../base/errors.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import type { SessionEnvironment } from './session-environment.js'
import { whyOf } from './session-invalidation.js'

/** The abort signals behind `Session.signal`. It listens to the store only while there is one. */
export class SessionSignals {
  readonly #onChange: SessionEnvironment['onChange']
  readonly #watch: (key: RecordKey) => void
  readonly #controllers = new Map<RecordKey, AbortController>()
  #unsubscribe: (() => void) | undefined

  /** `watch` is called for each session, which another member may own. */
  constructor(onChange: SessionEnvironment['onChange'], watch: (key: RecordKey) => void = () => {}) {
    this.#onChange = onChange
    this.#watch = watch
  }

  /** Returns the signal of a stored session. All views share it. */
  of(key: RecordKey): AbortSignal {
    return (this.#controllers.get(key) ?? this.adopt(key, new AbortController())).signal
  }

  /** Uses this controller for a session that has just been stored. */
  adopt(key: RecordKey, controller: AbortController): AbortController {
    this.#controllers.set(key, controller)
    this.#unsubscribe ??= this.#onChange(change => {
      if (change.kind === 'removed' && change.reason !== 'moved') this.#ended(change)
    })
    this.#watch(key)
    return controller
  }

  #ended(change: RecordChange): void {
    const controller = this.#controllers.get(change.key)
    if (controller === undefined) return
    this.#controllers.delete(change.key)
    if (this.#controllers.size === 0) {
      this.#unsubscribe?.()
      this.#unsubscribe = undefined
    }
    controller.abort(new SessionEndedError(whyOf(change)))
  }
}
