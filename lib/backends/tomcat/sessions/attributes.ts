import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import { SessionValueError } from '../../../base/errors.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import { type AttributeWrites, MAX_INACTIVE } from '../../../replication/model/record-store.js'
import { RESERVED_PREFIX } from '../../../sessions/session/attribute-scope.js'
import { digestOf, FORMER_ID } from '../../../sessions/session/former-ids.js'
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
import { toJava } from '../java/to-java.js'
import { toJavaScript, withoutContent } from '../java/to-javascript.js'
import { bytesOf, type JavaNode, textOf, valuesOf } from '../java/tree.js'
import { type Action, actionOf } from './delta.js'
import type { JavaSession } from './java-session.js'
import { idOf } from './messages.js'

/** Our reserved attributes have this prefix in Java, and are `byte[]` there. */
const JAVA_PREFIX = 'tribeline.'
const ANONYMOUS_FIELDS: readonly string[] = [PUBLIC_ID, CREATED, MAX_INACTIVE]
/** The reserved attributes for which Tomcat has a field of its own. */
const FIELDS: readonly string[] = [...ANONYMOUS_FIELDS, PRINCIPAL, ROLES]
const CACHE = { max: 20_000, maxSize: 16 * 2 ** 20 }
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

/** Translates between a session as Java has it and the attributes of a record. A value is converted when it is first read. */
export class Attributes {
  readonly #deps: AttributesDeps
  readonly #converted = new LRUCache<StoredValue, Uint8Array>({
    ...CACHE,
    sizeCalculation: (bytes, value) => bytes.length + value.length,
  })
  /** By the digest of their id. */
  readonly #ended = new LRUCache<string, JavaSession>({ ...CACHE, sizeCalculation: ({ bytes }) => bytes })

  constructor(deps: AttributesDeps) {
    this.#deps = deps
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
    return name.startsWith(RESERVED_PREFIX) ? bytesOf(restore(value)) : this.#encoded(value)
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
    const formerId = writes.get(FORMER_ID) ?? this.get(session, FORMER_ID)
    const former = formerId && this.#ended.peek(decodeText(formerId))
    for (const [name, bytes] of writes) {
      if (name === MAX_INACTIVE)
        actions.push(actionOf('maxInterval', store(box('int', Math.min(readNumber(bytes) ?? -1, INT_MAX)))))
      else if (!FIELDS.includes(name))
        actions.push(actionOf('attribute', bytes && this.#stored(session, former, name, bytes), javaName(name)))
    }
    if (!writes.has(PRINCIPAL) && !writes.has(ROLES)) return actions
    const [name, roles] = [PRINCIPAL, ROLES].map(one => (writes.has(one) ? writes.get(one) : this.get(session, one)))
    // Tomcat finds a role by binary search.
    const values = name && [javaString(decodeText(name)), javaStrings(readRoles(roles).sort())]
    return [...actions, actionOf('principal', values && store(javaObject(JAVA_PRINCIPAL, { values })))]
  }

  #stored(
    session: JavaSession,
    former: JavaSession | undefined,
    name: string,
    bytes: Uint8Array,
  ): StoredValue | undefined {
    if (name.startsWith(RESERVED_PREFIX)) return store(javaBytes(bytes))
    const { codec, types } = this.#deps
    try {
      if (name.startsWith(JAVA_PREFIX)) throw new TypeError(`names that begin with ${JAVA_PREFIX} are reserved`)
      const model = session.attributes.get(name) ?? former?.attributes.get(name)
      if (model !== undefined && sameBytes(bytes, this.#encoded(model))) return model
      const others = (): JavaNode[] =>
        [...session.attributes.values(), ...(former?.attributes.values() ?? [])].map(restore)
      const fingerprint = (value: unknown): string => Buffer.from(codec.encode(value)).toString('latin1')
      const node = toJava(codec.decode(bytes), { name, old: restore(model), others, types, fingerprint })
      return node === null ? undefined : store(node)
    } catch (error) {
      throw new SessionValueError(name, error)
    }
  }

  #encoded(value: StoredValue): Uint8Array {
    let bytes = this.#converted.get(value)
    if (bytes === undefined) this.#converted.set(value, (bytes = new Uint8Array(this.#encode(restore(value)))))
    return bytes
  }

  #encode(node: JavaNode): Uint8Array {
    const { codec } = this.#deps
    try {
      return codec.encode(toJavaScript(node))
    } catch {
      // The application's codec may lack a type, as JSON lacks bigint.
      return codec.encode(node && withoutContent(node))
    }
  }

  #principalOf({ attributes }: JavaSession): string | undefined {
    const { principalOf, codec, failed } = this.#deps
    if (principalOf === undefined) return undefined
    const lazy = Object.create(null)
    for (const [name, value] of attributes) {
      Object.defineProperty(lazy, name, { enumerable: true, get: () => codec.decode(this.#encoded(value)) })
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
