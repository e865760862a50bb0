/** What a Keyv store puts before each key: its namespace as a JSON string. */
const KEYV_HEAD = /^"(?:[^"\\]|\\.){0,256}"/
const NAMESPACE_LENGTH_MAX = 256

/**
 * Translates between stored keys and the names by which the application knows them. Keyv and rate-limiter-flexible add a prefix to
 * each key. If all stores on a table have the same one, names omit it. Otherwise a name is `prefix:key`.
 */
export class KeyNames {
  /** Whether the keys and values are those of Keyv. */
  isKeyv = false
  /** How many stores have each prefix. */
  readonly #prefixes = new Map<string, number>()

  /** Call it with 1 when a store begins to use a prefix, and with -1 when it stops. */
  countPrefix(prefix: string, change: 1 | -1): void {
    const stores = (this.#prefixes.get(prefix) ?? 0) + change
    if (stores > 0) this.#prefixes.set(prefix, stores)
    else this.#prefixes.delete(prefix)
  }

  get prefixes(): string[] {
    return [...this.#prefixes.keys()]
  }

  /** A copy that also knows the prefixes of other members. Without them, a name could mean another key on each member. */
  with(prefixes: readonly string[]): KeyNames {
    const names = Object.assign(new KeyNames(), { isKeyv: this.isKeyv })
    for (const prefix of [...this.prefixes, ...prefixes]) names.countPrefix(prefix, 1)
    return names
  }

  nameOf(stored: string): string {
    const whole = this.isKeyv ? withNamespace(stored) : stored
    const omitted = this.#omitted
    return whole.startsWith(omitted) ? whole.slice(omitted.length) : whole
  }

  /** The name of a key without the prefix that it shows, so that a search for `ann*` finds `login:ann` too. Undefined if it shows none. */
  bareNameOf(stored: string): string | undefined {
    const whole = this.isKeyv ? withNamespace(stored) : stored
    const omitted = this.#omitted
    const prefix = this.prefixIn(whole)
    if (prefix !== undefined) return whole.slice(prefix.length)
    // The members that use its prefix are not running.
    return omitted !== '' && !whole.startsWith(omitted) ? whole.slice(whole.indexOf(':') + 1) : undefined
  }

  /** The prefix with which a name or a pattern begins, including its colons. Undefined if it has none, or names omit it. */
  prefixIn(name: string): string | undefined {
    const known = this.#prefixes.size < 2 ? undefined : prefixesIn(name).findLast(one => this.#prefixes.has(one))
    if (known !== undefined) return `${known}:`
    // Keyv 6 does not tell its store the namespace.
    return this.isKeyv && name.includes('::') ? name.slice(0, name.indexOf('::') + 2) : undefined
  }

  /** All stored keys that would have this name. */
  keysOf(name: string): string[] {
    const wholes = [...new Set([this.#omitted + name, name])]
    const keys = this.isKeyv ? wholes.flatMap(keyvKeysOf) : wholes
    return keys.filter(key => this.nameOf(key) === name)
  }

  get #omitted(): string {
    const [only] = this.#prefixes.size === 1 ? this.#prefixes.keys() : []
    return only ? `${only}:` : ''
  }
}

/** `namespace:key`. Keyv 5 repeats the namespace in the key, unless its option `useKeyPrefix` is false. */
function withNamespace(stored: string): string {
  const [head] = KEYV_HEAD.exec(stored) ?? []
  if (head === undefined) return stored
  const prefix = head === '""' ? '' : `${head.slice(1, -1)}:`
  return stored.startsWith(prefix, head.length) ? stored.slice(head.length) : prefix + stored.slice(head.length)
}

/** The reverse of {@link withNamespace}. A namespace can contain colons too. */
function keyvKeysOf(whole: string): string[] {
  const inNamespaces = prefixesIn(whole).flatMap(one => [`"${one}"${whole}`, `"${one}"${whole.slice(one.length + 1)}`])
  return [whole, `""${whole}`, ...inNamespaces]
}

function prefixesIn(name: string): string[] {
  return Array.from(name.slice(0, NAMESPACE_LENGTH_MAX + 1).matchAll(/(?<!^):/g), ({ index }) => name.slice(0, index))
}
