import type { CommandPart } from './clients/redis-client.js'
import type { ScriptCall, SessionScript } from './scripts.js'

const TAG_LENGTH = 4

/** The names of keys in Redis. `lib/docs/backends/redis.md` describes them for programs in other languages. */
export class RedisLayout {
  readonly prefix: string
  /** All keys of sessions begin with this, and no other keys. */
  readonly sessions: string
  /** The principals that have sessions: a sorted set. */
  readonly principals: string
  /** Names the group that uses the default prefix: a hash, so that it needs no other commands than a session. */
  readonly claim: string
  /** Never exists. */
  readonly probe: string
  /** The layout of the fallback prefix, if there is one, and this one. */
  readonly all: readonly RedisLayout[]
  readonly #fallback: RedisLayout | undefined

  constructor(prefix: string, fallbackPrefix: string = prefix) {
    this.#fallback = fallbackPrefix === prefix ? undefined : new RedisLayout(fallbackPrefix)
    this.all = this.#fallback === undefined ? [this] : [this.#fallback, this]
    this.probe = `${prefix}probe`
    this.prefix = prefix
    this.claim = `${prefix}claim`
    this.sessions = `${prefix}{`
    this.principals = `${prefix}users`
  }

  /** The session's hash. In a Redis Cluster, sessions whose ids have the same last four characters are on one server. */
  session(id: string): string {
    const tag = id.slice(-TAG_LENGTH).replace(/[{}]/g, '_')
    return `${this.sessions}${tag}}${id}`
  }

  /** The call of a script for a session. `newId`: the id that the session gets. */
  call(script: SessionScript, id: string, args: readonly CommandPart[], newId?: string): ScriptCall {
    const keys = newId === undefined ? [this.session(id)] : [this.session(id), this.session(newId)]
    if (this.#fallback === undefined) return { script, keys, args }
    return { script: script.withFallback, keys: [...keys, this.#fallback.session(id)], args }
  }

  /** The id in the key of a session. */
  idOf(key: string): string {
    return key.slice(key.indexOf('}') + 1)
  }

  /** The ids of a principal's sessions: a sorted set. */
  principal(principal: string): string {
    return `${this.prefix}user:${principal}`
  }
}

/** A new id for a session that is already stored. It keeps the end of the old one, so that both keys are on one server. */
export function nextId(random: string, old: string): string {
  return random.slice(0, -TAG_LENGTH) + old.slice(-TAG_LENGTH)
}
