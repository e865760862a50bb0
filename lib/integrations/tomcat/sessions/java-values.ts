import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import type { SessionCodec } from '../../../sessions/session/session-codec.js'
import type { JavaNumberType } from '../java/classes.js'
import { restore, type StoredValue, store } from '../java/stored-value.js'
import { type ToJavaTerms, toJava } from '../java/to-java.js'
import { type JavaValue, toJavaScript, withoutContent } from '../java/to-javascript.js'
import type { JavaNode } from '../java/tree.js'
import { encodeFromJava, JAVA_CODEC } from './java-codec.js'

/** The limits of a cache of sessions or their values. */
export const CACHE = { max: 20_000, maxSize: 16_777_216 } as const

/** Translates between the values of attributes in Java and their bytes in the application's codec. */
export class JavaValues {
  readonly #codec: SessionCodec
  readonly #types: ReadonlyMap<string, JavaNumberType>
  /** Whether the codec keeps no references, as JSON. */
  readonly #isTree: boolean
  readonly #converted = new LRUCache<string, Uint8Array>({
    ...CACHE,
    sizeCalculation: (bytes, key) => bytes.length + key.length,
  })

  constructor(codec: SessionCodec, types: ReadonlyMap<string, JavaNumberType>) {
    this.#codec = codec
    this.#types = types
    this.#isTree = !keepsReferences(codec)
  }

  /** A value is converted when it is first read. */
  encoded(name: string, value: StoredValue): Uint8Array {
    // Equal values share an entry, unless the option `types` makes the name matter.
    const key = this.#hasTypes(name) ? `${name} ${value}` : value
    let bytes = this.#converted.get(key)
    if (bytes === undefined) this.#converted.set(key, (bytes = new Uint8Array(this.#encode(name, restore(value)))))
    return bytes
  }

  /** Undefined for `null`. `model`: the value that is replaced. `others`: the visitor's other values. Throws a TypeError. */
  stored(
    name: string,
    bytes: Uint8Array,
    model: StoredValue | undefined,
    others: readonly StoredValue[],
    unchecked: () => void = () => {},
  ): StoredValue | undefined {
    const terms: ToJavaTerms = {
      name,
      old: restore(model),
      others: () => others.map(restore),
      types: this.#types,
      unchecked,
    }
    const node = toJava(
      this.#codec.decode(bytes),
      this.#isTree ? { ...terms, original: this.#originals(terms) } : terms,
    )
    return node === null ? undefined : store(node)
  }

  #hasTypes(name: string): boolean {
    for (const path of this.#types.keys()) if (path.startsWith(name)) return true
    return false
  }

  #encode(name: string, node: JavaNode): Uint8Array {
    try {
      const value = toJavaScript(node, { isTree: this.#isTree, path: name, types: this.#types })
      return this.#codec === JAVA_CODEC ? encodeFromJava(value) : this.#codec.encode(value)
    } catch {
      // The application's codec may lack a type, as JSON lacks bigint.
      return this.#codec.encode(node && withoutContent(node))
    }
  }

  /** Such a codec may turn Dates and Buffers into something else. So an unchanged object is known only by its bytes. */
  #originals({ old, others }: ToJavaTerms): (value: JavaValue) => JavaNode | undefined {
    const textOf = (value: JavaValue): string => Buffer.from(this.#codec.encode(value)).toString('latin1')
    let byText: Map<string, JavaNode> | undefined
    return value => {
      if (byText === undefined) {
        const all: [JavaValue, JavaNode][] = []
        for (const root of [...(others?.() ?? []), old])
          toJavaScript(root, { isTree: true, made: (one, node) => all.push([one, node]) })
        byText = new Map(all.map(([one, node]) => [textOf(one), node]))
      }
      return byText.get(textOf(value))
    }
  }
}

function keepsReferences(codec: SessionCodec): boolean {
  const probe: { self?: unknown } = {}
  probe.self = probe
  try {
    const copy = codec.decode(codec.encode(probe)) as typeof probe
    return copy.self === copy
  } catch {
    return false
  }
}
