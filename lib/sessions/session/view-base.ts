import { SmallMap } from '../../base/collections/small-map.js'
import type { DeltaWrites } from '../../replication/model/delta.js'

/** Attributes as bytes, by stored name. */
export type AttributeBytes = ReadonlyMap<string, Uint8Array>

/** The attributes with which a view compares to find its changes: those at its opening, and its own commits. */
export class ViewBase {
  /** Never changed. */
  #loaded: AttributeBytes
  /** What the view has written since then. */
  #written: DeltaWrites | undefined

  constructor(loaded: AttributeBytes) {
    this.#loaded = loaded
  }

  get(name: string): Uint8Array | undefined {
    return this.#written?.has(name) === true ? this.#written.get(name) : this.#loaded.get(name)
  }

  has(name: string): boolean {
    return this.#written?.has(name) === true ? this.#written.get(name) !== undefined : this.#loaded.has(name)
  }

  /** Returns all attributes in one map. */
  whole(): AttributeBytes {
    if (this.#written === undefined) return this.#loaded
    const whole = new Map(this.#loaded)
    for (const [name, bytes] of this.#written) {
      if (bytes !== undefined) whole.set(name, bytes)
      else whole.delete(name)
    }
    this.#loaded = whole
    this.#written = undefined
    return whole
  }

  rebase(writes: DeltaWrites): void {
    if (writes.size === 0) return
    if (this.#written === undefined) {
      this.#written = writes
      return
    }
    const all = new SmallMap(this.#written)
    for (let place = 0; place < writes.size; place++) all.set(writes.nameAt(place), writes.valueAt(place))
    this.#written = all
  }
}
