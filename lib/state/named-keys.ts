import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { ProtocolError } from '../base/errors.js'
import { decodeValue } from '../channel/wire/value-codec.js'
import { Counters } from './counters.js'
import { windowsOf } from './counting/counts.js'
import type { Entries } from './entries/entries.js'
import type { KeyNames } from './entries/key-names.js'
import { presenceKeyIn } from './entries/member-entries.js'
import { Presence } from './presence.js'
import type { ReplicatedMap } from './replicated-map.js'

const REMOVAL = { ack: 'applied', copies: 'all', timeoutMs: 1_000 } as const
/** A limiter's longer key is replaced by its hash, because clients often choose it. */
const KEY_LENGTH_MAX = 128
/** What a store of express-rate-limit without a name puts before its keys: the window and the limit. */
export const LIMITER_NUMBERS: RegExp = /^\d+\/[^:]+:/

/** The kinds of shared state that have keys. */
export type KeyKind = 'map' | 'counters' | 'presence'

/** What a list shows of a key. Counters have one for each window. */
export interface KeyFacts {
  /** Only in maps: the size of the stored key and value. */
  readonly bytes?: number
  /** The hits in this window, or the entries of presence. */
  readonly count?: number
  /** True for a block of NestJS, which has no count. */
  readonly isBlock?: true
  /** Milliseconds until it ends. Missing if it never does. */
  readonly ttlMs?: number
}

/** A key with its content. Presence has one for each entry. */
export interface KeyContent extends KeyFacts {
  /** Missing in counters. */
  readonly value?: unknown
  /** Only in presence: the name of the member that tracks the entry. */
  readonly member?: string
}

/** The keys of a map, of counters or of presence, for an administrator. All keys here are stored ones; see `KeyNames`. */
export interface NamedKeys {
  readonly entries: Entries
  readonly names: KeyNames
  keyAt(row: number): string
  /** The existing keys that have this short, full or exact name. */
  find(name: string): string[]
  describe(key: string): KeyFacts[]
  read(key: string): KeyContent[]
  /** Missing in presence, whose entries belong to their members. */
  readonly remove?: (key: string) => Promise<unknown>
}

/** Gives an administrator access to one of them. `prefixes`: those that the stores of other members use. */
export function namedKeysOf(
  part: ReplicatedMap<unknown> | Counters | Presence<unknown>,
  prefixes: readonly string[],
): NamedKeys {
  if (part instanceof Presence) return ofPresence(part)
  const names = part.stored.names.with(prefixes)
  if (part instanceof Counters) return ofCounters(part, names)
  // The only stores on a map are those of Keyv, and this member may have none.
  names.isKeyv ||= prefixes.length > 0
  return ofMap(part, names)
}

function ofMap(map: ReplicatedMap<unknown>, names: KeyNames): NamedKeys {
  const entries = map.stored
  const { table } = entries
  const describe = (key: string): KeyFacts[] => {
    const row = entries.rowOf(key)
    return table.isLive(row) ? [{ bytes: table.rows.version(row).length, ...ttlOf(entries, table.rows.end(row)) }] : []
  }
  const valueAt = (key: string): unknown => {
    const value = decoded(table.rows.value(entries.rowOf(key)))
    return names.isKeyv ? unwrapped(value) : value
  }
  return {
    entries,
    names,
    keyAt: row => table.rows.key(row),
    find: name => names.keysOf(name, key => (map.has(key) ? [key] : [])),
    describe,
    read: key => describe(key).map(facts => ({ ...facts, value: valueAt(key) })),
    remove: key => entries.invalidate(key, REMOVAL),
  }
}

function ofCounters(counters: Counters, names: KeyNames): NamedKeys {
  const entries = counters.stored
  const { table } = entries
  const describe = (key: string): KeyFacts[] =>
    windowsOf(table, key).map(({ window, count, endMs }) => ({
      ...(window === 'block' ? { isBlock: true } : { count }),
      ...ttlOf(entries, endMs),
    }))
  // A store keeps a long key under its hash, with or without its prefix.
  const existing = (key: string): string[] => {
    const heads = ['', ...names.prefixes.map(prefix => `${prefix}:`)].filter(head => key.startsWith(head))
    const forms = heads.map(head => head + shortened(key.slice(head.length)))
    return [...new Set([key, ...forms])].filter(one => describe(one).length > 0)
  }
  // The application has not chosen these prefixes, so a key without one stands for that key in all such limiters.
  const limiters = names.prefixes.map(prefix => `${prefix}:`).filter(head => LIMITER_NUMBERS.test(head))
  const inLimiters = (key: string): string[] =>
    limiters.map(head => head + shortened(key)).filter(one => describe(one).length > 0)
  return {
    entries,
    names,
    keyAt: row => table.rows.key(row),
    find: name => {
      const keys = names.keysOf(name, existing)
      return keys.length === 0 && inLimiters(name).length > 0 ? [name] : keys
    },
    describe,
    read: key => [key, ...inLimiters(key)].flatMap(describe),
    remove: key => Promise.all([key, ...inLimiters(key)].map(one => counters.reset(one))),
  }
}

function ofPresence(presence: Presence<unknown>): NamedKeys {
  const entries = presence.stored
  return {
    entries,
    names: entries.names,
    keyAt: row => presenceKeyIn(entries.table.rows.key(row)),
    find: name => entries.names.keysOf(name, key => (presence.count(key) > 0 ? [key] : [])),
    describe: key => (presence.count(key) > 0 ? [{ count: presence.count(key) }] : []),
    read: key => presence.list(key).map(({ member, value }) => ({ member: member.name, value })),
  }
}

function ttlOf({ table }: Entries, endMs: number): Pick<KeyFacts, 'ttlMs'> {
  return endMs === Infinity ? {} : { ttlMs: Math.ceil(endMs - table.now()) }
}

/** Decodes a value for an administrator, who must be able to see a bad entry too. */
export function decoded(bytes: Uint8Array): unknown {
  try {
    return decodeValue(bytes)
  } catch (error) {
    if (error instanceof ProtocolError) return '(cannot be decoded)'
    throw error
  }
}

/** Keyv stores `{ value, expires }`, by default as JSON. A value with another serializer stays as it is. */
function unwrapped(stored: unknown): unknown {
  try {
    const wrapper = typeof stored === 'string' ? JSON.parse(stored, unescaped) : stored
    return 'value' in wrapper ? wrapper.value : stored
  } catch {
    return stored
  }
}

/** Keyv's JSON marks buffers and bigints with a leading colon, and doubles the leading colon of a string. */
function unescaped(_name: string, value: unknown): unknown {
  if (typeof value !== 'string' || !value.startsWith(':')) return value
  if (value.startsWith(':base64:')) return Buffer.from(value.slice(':base64:'.length), 'base64')
  return value.startsWith(':bigint:') ? BigInt(value.slice(':bigint:'.length)) : value.slice(1)
}

/** The key under which a limiter's key is counted. A key generator in JavaScript can also return a number, or nothing. */
export function shortened(key: unknown): string {
  const text = String(key)
  return text.length > KEY_LENGTH_MAX ? createHash('sha256').update(text).digest('base64') : text
}
