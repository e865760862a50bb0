import { type ReadonlySmallMap, SmallMap } from '../../base/collections/small-map.js'

/** Attributes as bytes, by stored name. */
export type AttributeBytes = ReadonlyMap<string, Uint8Array>

/** Bytes that a commit has written but the view does not keep; see `Loan`. */
export interface UnkeptBytes {
  /** Returns the bytes. Undefined if they are lost. */
  make(): Uint8Array | undefined
  /** Encodes the value as it is now. The result equals the lost bytes if the value was not changed in place. */
  assume(): Uint8Array
}

/** The attributes that a commit wrote, by stored name. Undefined: removed. */
export type Written = ReadonlySmallMap<Uint8Array | UnkeptBytes | undefined>

/** The attributes with which a view compares to find its changes: those at its opening, and its own commits. */
export class ViewBase {
  /** Never changed. */
  #loaded: AttributeBytes
  /** What the view has written since then. */
  #written: Written | undefined

  constructor(loaded: AttributeBytes) {
    this.#loaded = loaded
  }

  /** The attributes when the view was opened. The store may have overwritten the bytes of those that the view wrote. */
  get loaded(): AttributeBytes {
    return this.#loaded
  }

  /** Returns the attribute's bytes. Undefined if it does not exist, or if its bytes are lost. */
  get(name: string): Uint8Array | undefined {
    const written = this.#written
    if (written === undefined || !written.has(name)) return this.#loaded.get(name)
    const known = written.get(name)
    const bytes = bytesOf(known)
    // Keeps recovered bytes, because they may be lost later.
    if (bytes !== undefined && bytes !== known) this.#written = new SmallMap(written).set(name, bytes)
    return bytes
  }

  has(name: string): boolean {
    return this.#written?.has(name) === true ? this.#written.get(name) !== undefined : this.#loaded.has(name)
  }

  /** If the written bytes are lost, takes the current value instead. So the attribute counts as unchanged. */
  assumeUnchanged(name: string): void {
    const written = this.#written?.get(name)
    if (written === undefined || !('make' in written)) return
    this.#written = new SmallMap(this.#written).set(name, written.make() ?? written.assume())
  }

  /** Returns all attributes in one map, except those whose bytes are lost. */
  whole(): AttributeBytes {
    if (this.#written === undefined) return this.#loaded
    const whole = new Map(this.#loaded)
    const unknown = new SmallMap<Uint8Array | UnkeptBytes | undefined>()
    for (const [name, written] of this.#written) {
      const bytes = bytesOf(written)
      if (bytes !== undefined) whole.set(name, bytes)
      else whole.delete(name)
      if (bytes === undefined && written !== undefined) unknown.set(name, written)
    }
    this.#loaded = whole
    this.#written = unknown.size === 0 ? undefined : unknown
    return whole
  }

  rebase(writes: Written): void {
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

function bytesOf(written: Uint8Array | UnkeptBytes | undefined): Uint8Array | undefined {
  return written !== undefined && 'make' in written ? written.make() : written
}
