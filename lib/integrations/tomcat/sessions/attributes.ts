import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import { SessionValueError } from '../../../base/errors.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import { type AttributeWrites, MAX_INACTIVE } from '../../../replication/model/record-store.js'
import { RESERVED_PREFIX } from '../../../sessions/session/attribute-scope.js'
import { digestOf, FORMER_ID } from '../../../sessions/session/ids/history-table.js'
import { PRINCIPAL, ROLES, readRoles, writeRoles } from '../../../sessions/session/principal.js'
import { CREATED, PUBLIC_ID } from '../../../sessions/session/session.js'
import type { SessionCodec } from '../../../sessions/session/session-codec.js'
import { sameBytes } from '../../../sessions/session/session-delta.js'
import { readNumber, writeInterval, writeNumber } from '../../../sessions/session/session-numbers.js'
import {
  box,
  defineClass,
  type JavaNumberType,
  javaBytes,
  javaObject,
  javaString,
  javaStrings,
} from '../java/classes.js'
import { restore, type StoredValue, store } from '../java/stored-value.js'
import { bytesOf, textOf, valuesOf } from '../java/tree.js'
import { type Action, actionOf } from './delta.js'
import { loginActions } from './form-login.js'
import { type JavaSession, UNCHECKED } from './java-session.js'
import { CACHE, JavaValues } from './java-values.js'
import { idOf } from './messages.js'

/** Our reserved attributes have this prefix in Java, and are `byte[]` there. */
const JAVA_PREFIX = 'tribeline.'
const ANONYMOUS_FIELDS: readonly string[] = [PUBLIC_ID, CREATED, MAX_INACTIVE]
/** The reserved attributes for which Tomcat has a field of its own. */
const FIELDS: readonly string[] = [...ANONYMOUS_FIELDS, PRINCIPAL, ROLES]
const INT_MAX = 2 ** 31 - 1
/** All versions of Tomcat read it. The fields that it lacks become null. */
const JAVA_PRINCIPAL = defineClass('org.apache.catalina.realm.GenericPrincipal$SerializablePrincipal', '1', {
  name: 'Ljava/lang/String;',
  roles: '[Ljava/lang/String;',
})

/** Reads the name of the user from the attributes of a session. */
// biome-ignore lint/suspicious/noExplicitAny: the attributes have the application's types.
export type PrincipalOf = (attributes: Readonly<Record<string, any>>) => string | undefined

interface AttributesDeps {
  readonly codec: SessionCodec
  readonly types: ReadonlyMap<string, JavaNumberType>
  readonly principalOf: PrincipalOf | undefined
  /** `principalOf` has thrown. */
  failed(error: unknown): void
}

/** Translates between a session as Java has it and the attributes of a record. */
export class Attributes {
  readonly #deps: AttributesDeps
  readonly #values: JavaValues
  /** By the digest of their id. */
  readonly #ended = new LRUCache<string, JavaSession>({ ...CACHE, sizeCalculation: ({ bytes }) => bytes })

  constructor(deps: AttributesDeps) {
    this.#deps = deps
    this.#values = new JavaValues(deps.codec, deps.types)
  }

  /** The names that may have a value. */
  names(session: JavaSession): string[] {
    const mayHaveLogin = session.principal !== undefined || this.#deps.principalOf !== undefined
    const names = (mayHaveLogin ? FIELDS : ANONYMOUS_FIELDS).slice()
    for (const name of session.attributes.keys()) names.push(ourName(name))
    return names
  }

  /** The names whose value these actions may change. */
  namesIn(actions: readonly Action[]): string[] {
    const names: string[] = []
    for (const { type, name } of actions) {
      if (type === 'attribute') names.push(ourName(name))
      else if (type === 'maxInterval') names.push(MAX_INACTIVE)
      else if (type === 'principal') names.push(PRINCIPAL, ROLES)
    }
    return names.length > 0 && this.#deps.principalOf !== undefined ? [...names, PRINCIPAL] : names
  }

  get(session: JavaSession, name: string): Uint8Array | undefined {
    if (name === PUBLIC_ID) return Buffer.from(idOf(session.fullId))
    if (name === CREATED) return writeNumber(session.createdAtMs)
    if (name === MAX_INACTIVE) return writeInterval(session.maxIdleSeconds)
    if (name === ROLES) return writeRoles(loginIn(session).roles)
    if (name === PRINCIPAL) {
      const principal = loginIn(session).name ?? this.#principalOf(session)
      return principal ? encodeText(principal) : undefined
    }
    const value = session.attributes.get(javaName(name))
    if (value === undefined) return undefined
    return name.startsWith(RESERVED_PREFIX) ? bytesOf(restore(value)) : this.#values.encoded(name, value)
  }

  all(session: JavaSession): Map<string, Uint8Array> {
    const all = new Map<string, Uint8Array>()
    for (const name of this.names(session)) {
      const bytes = this.get(session, name)
      if (bytes !== undefined) all.set(name, bytes)
    }
    return all
  }

  /** Keeps the values of a session that ends here. The session that replaces it may take them over, with their Java types. */
  keepForSuccessor(session: JavaSession): void {
    this.#ended.set(digestOf(idOf(session.fullId)), session)
  }

  /** What Java must do for these writes, without a new id. Changes nothing. Throws a SessionValueError. */
  actionsFor(session: JavaSession, writes: AttributeWrites): Action[] {
    const actions: Action[] = []
    const former = this.#formerOf(session, writes)
    let isUnchecked = former?.attributes.has(UNCHECKED) === true
    const unchecked = (): void => void (isUnchecked = true)
    for (const [name, bytes] of writes) {
      if (name === MAX_INACTIVE)
        actions.push(actionOf('maxInterval', store(box('int', Math.min(readNumber(bytes) ?? -1, INT_MAX)))))
      else if (!FIELDS.includes(name))
        actions.push(
          actionOf('attribute', bytes && this.#stored(session, former, name, bytes, unchecked), javaName(name)),
        )
    }
    if (isUnchecked && !session.attributes.has(UNCHECKED))
      actions.push(actionOf('attribute', store(javaBytes(Buffer.of())), UNCHECKED))
    if (!writes.has(PRINCIPAL) && !writes.has(ROLES)) return actions
    const [name, roles] = [PRINCIPAL, ROLES].map(one => (writes.has(one) ? writes.get(one) : this.get(session, one)))
    // Tomcat finds a role by binary search.
    const values = name && [javaString(decodeText(name)), javaStrings(readRoles(roles).sort())]
    if (values === undefined) return [...actions, actionOf('principal', undefined), actionOf('authType', undefined)]
    // An idle limit that the application sets comes later, and so wins.
    return [...loginActions(session), ...actions, actionOf('principal', store(javaObject(JAVA_PRINCIPAL, { values })))]
  }

  /** These writes without the values that they take over unchanged from the session that has ended. */
  withoutTakenOver(session: JavaSession, writes: AttributeWrites): AttributeWrites {
    const former = this.#formerOf(session, writes)
    if (former === undefined) return writes
    return new Map(
      [...writes].filter(([name, bytes]) => bytes === undefined || !sameBytes(bytes, this.get(former, name))),
    )
  }

  #formerOf(session: JavaSession, writes: AttributeWrites): JavaSession | undefined {
    const formerId = writes.get(FORMER_ID) ?? this.get(session, FORMER_ID)
    return formerId && this.#ended.peek(decodeText(formerId))
  }

  #stored(
    session: JavaSession,
    former: JavaSession | undefined,
    name: string,
    bytes: Uint8Array,
    unchecked: () => void,
  ): StoredValue | undefined {
    if (name.startsWith(RESERVED_PREFIX)) return store(javaBytes(bytes))
    try {
      if (name.startsWith(JAVA_PREFIX)) throw new TypeError(`names that begin with ${JAVA_PREFIX} are reserved`)
      const model = session.attributes.get(name) ?? former?.attributes.get(name)
      if (model !== undefined && sameBytes(bytes, this.#values.encoded(name, model))) return model
      const others = [...session.attributes.values(), ...(former?.attributes.values() ?? [])]
      return this.#values.stored(name, bytes, model, others, unchecked)
    } catch (error) {
      throw new SessionValueError(name, error)
    }
  }

  #principalOf({ attributes }: JavaSession): string | undefined {
    const { principalOf, codec, failed } = this.#deps
    if (principalOf === undefined) return undefined
    const lazy = Object.create(null)
    for (const [name, value] of attributes) {
      Object.defineProperty(lazy, name, {
        enumerable: true,
        get: () => codec.decode(this.#values.encoded(name, value)),
      })
    }
    try {
      const name = principalOf(lazy)
      return typeof name === 'string' ? name : undefined
    } catch (error) {
      return void failed(error)
    }
  }
}

/** The name of an attribute in Java. */
export function javaName(name: string): string {
  return name.startsWith(RESERVED_PREFIX) ? JAVA_PREFIX + name.slice(RESERVED_PREFIX.length) : name
}

function ourName(name: string): string {
  return name.startsWith(JAVA_PREFIX) ? RESERVED_PREFIX + name.slice(JAVA_PREFIX.length) : name
}

function loginIn({ principal }: JavaSession): { name?: string | undefined; roles: string[] } {
  const node = restore(principal)
  if (node?.kind !== 'object') return { roles: [] }
  const values = valuesOf(node)
  const roles = values.get('roles')
  const items = typeof roles === 'object' && roles?.kind === 'array' && Array.isArray(roles.items) ? roles.items : []
  return { name: textOf(values.get('name')), roles: items.flatMap(role => textOf(role) ?? []) }
}
