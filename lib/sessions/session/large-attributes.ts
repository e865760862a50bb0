import { Warnings } from '../../base/warnings.js'
import type { DeltaWrites } from '../../replication/model/delta.js'
import type { AttributeScope } from './attribute-scope.js'

/** An attribute has a value larger than `warnAttributeBytes`. */
export interface LargeAttributeEvent {
  readonly name: string
  /** Encoded size of the first such value. */
  readonly bytes: number
}

/** Warns once for each attribute name whose value is larger than `bytes` (0: never). */
export class LargeAttributes {
  readonly #limit: number
  readonly #emit: (event: LargeAttributeEvent) => void
  readonly #warnings = new Warnings()

  constructor(bytes: number, emit: (event: LargeAttributeEvent) => void) {
    this.#limit = bytes === 0 ? Infinity : bytes
    this.#emit = emit
  }

  /** Call it with the attributes that a commit has written. */
  check(writes: DeltaWrites, scope: AttributeScope): void {
    for (let place = 0; place < writes.size; place++) {
      const bytes = writes.valueAt(place)
      if (bytes === undefined || bytes.length <= this.#limit) continue
      const stored = writes.nameAt(place)
      const name = scope.name(stored)
      if (name === undefined) continue
      const text = (): string =>
        `The session attribute ${JSON.stringify(name.slice(0, 80))} has ${bytes.length} bytes, more than ` +
        `warnAttributeBytes (${this.#limit}). ` +
        'Every change sends the whole value to every member.'
      if (this.#warnings.emit('TRIBELINE_LARGE_ATTRIBUTE', text, stored)) this.#emit({ name, bytes: bytes.length })
    }
  }
}
