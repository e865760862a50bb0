import type { DeltaWrites } from '../../replication/model/delta.js'
import type { AttributeScope } from './attribute-scope.js'

/** Number of names for which a warning is remembered. After that many there are no further warnings. */
const NAMES_MAX = 1_000

/** An attribute has a value larger than `warnAttributeBytes`. */
export interface LargeAttributeEvent {
  readonly name: string
  /** Encoded size of the first such value. */
  readonly bytes: number
}

/** Warns once for each attribute name whose value is larger than `bytes` (0: never). */
export class LargeAttributes {
  readonly #limit: number
  readonly #tell: (event: LargeAttributeEvent) => void
  readonly #told = new Set<string>()

  constructor(bytes: number, tell: (event: LargeAttributeEvent) => void) {
    this.#limit = bytes === 0 ? Infinity : bytes
    this.#tell = tell
  }

  /** Call it with the attributes that a commit is about to write. */
  look(writes: DeltaWrites, scope: AttributeScope): void {
    for (let place = 0; place < writes.size; place++) {
      const bytes = writes.valueAt(place)
      if (bytes === undefined || bytes.length <= this.#limit) continue
      const stored = writes.nameAt(place)
      if (this.#told.has(stored)) continue
      const name = scope.name(stored)
      if (name === undefined || this.#told.size >= NAMES_MAX) continue
      this.#told.add(stored)
      process.emitWarning(
        `The session attribute ${JSON.stringify(name.slice(0, 80))} has ${bytes.length} bytes, more than ` +
          `warnAttributeBytes (${this.#limit}). ` +
          'Every change sends the whole value to every member.',
        { code: 'TRIBELINE_LARGE_ATTRIBUTE' },
      )
      this.#tell({ name, bytes: bytes.length })
    }
  }
}
