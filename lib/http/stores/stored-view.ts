import { processWide } from '../../base/library-copies.js'
import type { Session } from '../../sessions/session/session.js'

/** Its constructor returns the given object, so that a subclass adds its private fields to that object. */
class Given {
  constructor(object: object) {
    // biome-ignore lint/correctness/noConstructorReturn: what makes private fields of any object's.
    return object
  }
}

/**
 * Adds a private field to an object that a store returned: the view with which a later save is compared. The field is
 * not in copies or in JSON. A WeakMap would cost several times as much as the rest of a load, and a property that is
 * not enumerable costs a call into V8's runtime.
 */
class Loaded extends Given {
  #view: Session

  constructor(data: object, view: Session) {
    super(data)
    this.#view = view
  }

  static remember(data: object, view: Session): void {
    if (#view in data) data.#view = view
    else new Loaded(data, view)
  }

  static viewOf(data: object): Session | undefined {
    return #view in data ? data.#view : undefined
  }
}

/** Only the class that added a private field can read it, so all copies of the library use the same class. */
const views = processWide('stored-views', () => Loaded)

/** Remembers the view that `data` was loaded from or saved to. */
export function remember(data: object, view: Session): void {
  views.remember(data, view)
}

/** The view that a store's object was loaded from or last saved to. */
export function viewOf(data: object | undefined): Session | undefined {
  return typeof data === 'object' && data !== null ? views.viewOf(data) : undefined
}
