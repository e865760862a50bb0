import type { RecordChange } from '../../replication/model/record-store.js'
import type { TableImage } from '../../replication/records/table-image.js'

type Listener = (change: RecordChange) => void

/** What replaces the `created` changes for one listener, when the records arrive as an image. */
interface ImageSupport {
  /** Saves or loads what the listener derives from the records. */
  image?(image: TableImage): void
  /** Whether the listener must see each record after all. */
  needsEach?(): boolean
}

/** Marks a listener that works with images. While any other listener is subscribed, the member copies record by record. */
export function withImage(listener: Listener, support: ImageSupport): Listener {
  return Object.assign(listener, { support })
}

/** Marks a listener that does nothing when a record arrives on an empty member. */
export function ignoringArrivals(listener: Listener): Listener {
  return withImage(listener, {})
}

/** The listeners for the changes of a store. */
export class ChangeListeners {
  /** Whether a listener with tables was removed, so that an image would lack them. */
  lacksTables = false
  readonly #listeners = new Set<Listener & { readonly support?: ImageSupport }>()

  /** Returns a function that removes the listener. */
  add(listener: Listener & { readonly support?: ImageSupport }): () => void {
    this.#listeners.add(listener)
    return () => {
      this.#listeners.delete(listener)
      this.lacksTables ||= listener.support?.image !== undefined
    }
  }

  emit(change: RecordChange): void {
    for (const listener of this.#listeners) listener(change)
  }

  /** Whether some listener must see each record that arrives. */
  get needEach(): boolean {
    return [...this.#listeners].some(({ support }) => support === undefined || support.needsEach?.() === true)
  }

  image(image: TableImage): void {
    for (const { support } of this.#listeners) support?.image?.(image)
  }
}
