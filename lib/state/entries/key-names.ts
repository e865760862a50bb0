import { globOf, literalStartOf } from '../../base/glob.js'

/** What a Keyv store puts before each key: its namespace as a JSON string. */
const KEYV_HEAD = /^"(?:[^"\\]|\\.){0,256}"/
/** Before `::`, these show a path or a URL. */
const URL_SIGNS = /^\/|:\/\/|\?/
/** The groups of an IPv6 address before its `::`, in the ranges that are in use. */
const ADDRESS_START =
  /(?<![\da-z])(?:fe80|f[cdf][\da-f]{2}|64:ff9b|(?:200\d|(?:2[4-9a-f]|f[c-f])[\da-f]{2})(?::[\da-f]{1,4}){1,6})$/i
const ADDRESS_END = /^[\da-f]{0,4}(?![\da-z])/i
/** An address that begins with `::`, and the character before it. `users:::1` and `pages::/56` may as well be keys of a namespace. */
const SHORT_ADDRESS = /^(?:.:?::ffff:|[/ []::1(?![\da-z]))/i
const PREFIX_LENGTH_MAX = 256
/** Some applications make a store with a new prefix for each visitor. Names work without knowing those. */
const PREFIXES_MAX = 1_000
/** Begins a name that is a stored key as it is. */
export const EXACT = 'stored='

/**
 * Translates between stored keys and the names by which the application knows them. Keyv and rate-limiter-flexible add a prefix to
 * each key, so its *full name* is `prefix:key`. If all stores on a table have the same prefix, its *short name* omits that. Several keys
 * can have the same name, but each has an *exact name* of its own.
 */
export class KeyNames {
  /** Whether the keys and values are those of Keyv. */
  isKeyv = false
  /** How many stores have each prefix. */
  readonly #prefixes = new Map<string, number>()

  /** Call it with 1 when a store begins to use a prefix, and with -1 when it stops. */
  countPrefix(given: string, change: 1 | -1): void {
    const prefix = given.length > PREFIX_LENGTH_MAX ? '' : given
    const stores = (this.#prefixes.get(prefix) ?? 0) + change
    if (stores <= 0) this.#prefixes.delete(prefix)
    else if (this.#prefixes.has(prefix) || this.#prefixes.size < PREFIXES_MAX) this.#prefixes.set(prefix, stores)
  }

  get prefixes(): string[] {
    return [...this.#prefixes.keys()]
  }

  /** A copy that also knows the prefixes of other members. Without them, a name could mean another key on each member. */
  with(prefixes: readonly string[]): KeyNames {
    const names = Object.assign(new KeyNames(), { isKeyv: this.isKeyv })
    for (const prefix of [...prefixes, ...this.prefixes]) names.countPrefix(prefix, 1)
    return names
  }

  /** The short name, or the full one if it has none. */
  nameOf(stored: string): string {
    const full = this.#fullNameOf(stored)
    const omitted = this.#omitted
    return full.startsWith(omitted) ? full.slice(omitted.length) : full
  }

  /** Without any prefix, that is the key itself. */
  exactNameOf(stored: string): string {
    const isPlain = !this.isKeyv && this.#prefixes.size === Number(this.#prefixes.has(''))
    return isPlain && !stored.startsWith(EXACT) ? stored : EXACT + stored
  }

  /** The stored keys with this name. `existing` returns those under which a key exists. */
  keysOf(name: string, existing: (key: string) => string[]): string[] {
    const exact = name.startsWith(EXACT) ? existing(name.slice(EXACT.length)) : []
    if (exact.length > 0) return exact
    const fullNames = [this.#omitted + name, name]
    const keys = new Set(this.isKeyv ? fullNames.flatMap(keyvKeysOf) : fullNames)
    return [...keys].filter(key => this.nameOf(key) === name || this.#fullNameOf(key) === name).flatMap(existing)
  }

  /**
   * Returns a test for stored keys. A pattern matches keys without their prefixes, so that `ann*` finds `login:ann`, and `k*` does not find
   * all of the namespace `keyv`. It matches full names if it begins with a literal prefix and its colon.
   */
  matcherOf(pattern: string): (stored: string) => boolean {
    if (pattern === '*') return () => true
    const [matches, literal, omitted] = [globOf(pattern), literalStartOf(pattern), this.#omitted]
    // Such a pattern must not find the keys of other prefixes.
    const selectsPrefix =
      this.#knownPrefixIn(literal) !== undefined || (this.isKeyv && keyv6NamespaceOf(literal) !== '')
    const hasColon = literal.includes(':')
    return stored => {
      const full = this.#fullNameOf(stored)
      const prefix = this.#prefixOf(stored)
      if (prefix === '') return matches(full)
      const isOmitted = prefix === omitted
      if ((isOmitted ? literal.startsWith(prefix) : hasColon) && matches(full)) return true
      return (isOmitted || !selectsPrefix) && matches(full.slice(prefix.length))
    }
  }

  /** Returns a test for keys that the pattern would match if their namespace ended at any `::`, or if they had none. */
  ambiguityOf(pattern: string): (stored: string) => boolean {
    const readings = [globOf(pattern), globOf(`*::${pattern}`)]
    return stored =>
      this.isKeyv && stored.startsWith('""') && stored.includes('::') && readings.some(fits => fits(stored.slice(2)))
  }

  #fullNameOf(stored: string): string {
    return this.isKeyv ? withNamespace(stored) : stored
  }

  /** With its colons. Empty if the key has none. */
  #prefixOf(stored: string): string {
    if (this.isKeyv) return namespaceOf(stored)
    const mustHaveOne = this.#prefixes.size > 0 && !this.#prefixes.has('')
    // The members that use an unknown prefix may not be running.
    return this.#knownPrefixIn(stored) ?? (mustHaveOne ? stored.slice(0, stored.indexOf(':') + 1) : '')
  }

  #knownPrefixIn(name: string): string | undefined {
    const known = this.#prefixes.size === 0 ? undefined : prefixesIn(name).findLast(one => this.#prefixes.has(one))
    return known === undefined ? undefined : `${known}:`
  }

  get #omitted(): string {
    const [only] = this.#prefixes.size === 1 ? this.#prefixes.keys() : []
    return only ? `${only}:` : ''
  }
}

/** With its colons. Keyv 6 does not tell its store the namespace, but puts it before the key with two colons. */
function namespaceOf(stored: string): string {
  const [head] = KEYV_HEAD.exec(stored) ?? []
  if (head !== '""') return head === undefined ? '' : `${head.slice(1, -1)}:`
  return keyv6NamespaceOf(stored.slice(head.length))
}

/** The text up to the first `::`, unless that belongs to a path, a URL or an IPv6 address. */
function keyv6NamespaceOf(key: string): string {
  const at = key.indexOf('::')
  if (at < 1 || at > PREFIX_LENGTH_MAX) return ''
  const before = key.slice(0, at)
  const isAddress =
    SHORT_ADDRESS.test(key.slice(at - 1)) || (ADDRESS_START.test(before) && ADDRESS_END.test(key.slice(at + 2)))
  return isAddress || URL_SIGNS.test(before) ? '' : `${before}::`
}

/** `namespace:key`. Keyv 5 repeats the namespace in the key, unless its option `useKeyPrefix` is false. */
function withNamespace(stored: string): string {
  const [head] = KEYV_HEAD.exec(stored) ?? []
  if (head === undefined) return stored
  const prefix = head === '""' ? '' : `${head.slice(1, -1)}:`
  return stored.startsWith(prefix, head.length) ? stored.slice(head.length) : prefix + stored.slice(head.length)
}

/** The reverse of {@link withNamespace}. A namespace can contain colons too. */
function keyvKeysOf(full: string): string[] {
  const inNamespaces = prefixesIn(full).flatMap(one => [`"${one}"${full}`, `"${one}"${full.slice(one.length + 1)}`])
  return [full, `""${full}`, ...inNamespaces]
}

function prefixesIn(name: string): string[] {
  const prefixes = []
  for (let at = name.indexOf(':', 1); at > 0 && at <= PREFIX_LENGTH_MAX; at = name.indexOf(':', at + 1))
    prefixes.push(name.slice(0, at))
  return prefixes
}
