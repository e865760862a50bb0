/**
 * msgpackr has no limits, and writes some values that it cannot read. So it never gets the application's value, but a copy that is within
 * the limits and has only types that it knows. Getters and `toJSON` run here, and what they return counts toward the limits.
 */
import { Buffer } from 'node:buffer'
import { types } from 'node:util'
import { MessageTooLargeError } from '../../base/errors.js'
import type { Field } from './value-fields.js'
import { checkValue, type ValueLimits } from './value-limits.js'

type Bag = Record<string, unknown>
/** What `toJSON` gets, as from `JSON.stringify`: the name or index of its object. */
type Key = string | number

/** msgpackr writes the names of similar objects once, but not always. So a repeated name counts for this share of its length. */
const NAME_SHARE = 1 / 32
const KEPT_TYPES = [Date, Map, Set, Error, RegExp, ArrayBuffer]
const TYPED_ARRAY = Object.getPrototypeOf(Uint8Array)

/** How a value is copied. */
export interface CopyRules {
  /** Whether `toJSON` is also called on plain objects and arrays. */
  readonly callsEachToJson?: boolean
  /** If set, an object that appears twice is copied twice. A cycle then throws {@link NO_TREE}, as does an object that this rejects. */
  readonly mayRepeat?: ((value: object) => boolean) | undefined
}

/** Thrown if a value needs its references. */
export const NO_TREE: Error = new Error('The value needs its references')

/** Copies one value. */
export class ValueCopy {
  readonly value: unknown
  /** The fields that msgpackr leaves out. Their owners are parts of the copy. */
  readonly fields: Field[] = []
  /** The objects that appear twice in the copy. Undefined if there are none. */
  repeated: Set<object> | undefined
  readonly #limits: ValueLimits
  readonly #rules: CopyRules
  /** Without references, the objects that are being copied. Otherwise, all objects so far. */
  readonly #met: object[] = []
  readonly #copies: Map<object, object> | undefined
  #jsons: Map<object, unknown> | undefined
  /** Never more than the encoding needs. */
  #bytes = 0
  #nameBytes = 0

  /** Throws a MessageTooLargeError as soon as the copy exceeds a limit. */
  constructor(value: unknown, limits: ValueLimits, rules: CopyRules) {
    this.#limits = limits
    this.#rules = rules
    this.#copies = rules.mayRepeat === undefined ? new Map() : undefined
    this.value = this.#copy(value, 1)
  }

  /** The first byte of a value was counted with its container. */
  #copy(value: unknown, depth: number, key: Key = ''): unknown {
    if (typeof value === 'string') this.#count(value.length)
    else if (typeof value === 'object') return value === null ? null : this.#object(value, depth, key)
    else if (typeof value === 'function')
      return typeof Reflect.get(value, 'toJSON') === 'function' ? this.#object(value, depth, key) : undefined
    else if (typeof value === 'bigint') this.#count(leastBytesOf(value, this.#limits.bytesMax))
    else if (typeof value === 'symbol') throw new TypeError('A symbol cannot be encoded')
    return value
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    if (this.#bytes > this.#limits.bytesMax) checkValue(this.#limits, this.#bytes)
  }

  /** `isJson`: it is the result of a `toJSON`, and may have got that method from the original. */
  #object(value: object, depth: number, key: Key, isJson = false): unknown {
    const known = this.#copies?.get(value)
    if (known !== undefined) {
      this.repeated ??= new Set()
      this.repeated.add(known)
      return known
    }
    const { mayRepeat, callsEachToJson = false } = this.#rules
    if (mayRepeat !== undefined && (this.#met.includes(value) || !mayRepeat(value))) throw NO_TREE
    checkValue(this.#limits, 0, depth)
    this.#met.push(value)
    const kind = kindOf(value)
    const json = usesToJson(value, kind, callsEachToJson && !isJson) ? this.#jsonOf(value, key) : value
    let copy: unknown
    if (json !== value) copy = this.#json(json, depth, key)
    else if (kind === 'Object') copy = this.#properties(value as Bag, depth + 1)
    else if (kind === 'Array') copy = this.#items(value as unknown[], depth + 1)
    else copy = this.#builtIn(value, kind, depth + 1)
    if (mayRepeat !== undefined) this.#met.pop()
    return copy
  }

  /** With references, each object has one result, so that a cycle through that result ends. */
  #jsonOf(value: object, key: Key): unknown {
    if (this.#jsons?.has(value) === true) return this.#jsons.get(value)
    const json: unknown = (value as { toJSON(key: string): unknown }).toJSON(String(key))
    if (this.#copies !== undefined) (this.#jsons ??= new Map()).set(value, json)
    return json
  }

  /** A result with a `toJSON` of its own counts as a level, because such results may never end. */
  #json(json: unknown, depth: number, key: Key): unknown {
    if (typeof json !== 'object' || json === null) return this.#copy(json, depth + 1)
    return this.#object(json, usesToJson(json, kindOf(json), false) ? depth + 1 : depth, key, true)
  }

  /** Call it before the copy is filled, because the parts may refer to it. */
  #made<T extends object>(value: object, copy: T): T {
    this.#copies?.set(value, copy)
    return copy
  }

  #properties(value: Bag, depth: number): Bag {
    const copy = this.#made<Bag>(value, {})
    let nameBytes = 0
    for (const name in value) {
      // biome-ignore lint/suspicious/noPrototypeBuiltins: V8 removes this form of the check from a `for in`.
      if (!Object.prototype.hasOwnProperty.call(value, name)) continue
      this.#count(1)
      nameBytes += name.length
      this.#nameBytes += name.length
      if (this.#nameBytes > this.#limits.bytesMax)
        checkValue(this.#limits, Math.max(nameBytes, this.#nameBytes * NAME_SHARE))
      // An assignment to `__proto__` would change the prototype.
      if (name === '__proto__') Object.defineProperty(copy, name, { writable: true, enumerable: true })
      copy[name] = this.#copy(value[name], depth, name)
    }
    return copy
  }

  #items(value: readonly unknown[], depth: number): unknown[] {
    const { length } = value
    this.#count(length)
    const copy = this.#made(value, new Array<unknown>(length))
    for (let at = 0; at < length; at++) copy[at] = this.#copy(value[at], depth, at)
    return copy
  }

  #builtIn(value: object, kind: string, depth: number): unknown {
    const part = (one: unknown): unknown => {
      this.#count(1)
      return this.#copy(one, depth)
    }
    if (kind === 'Primitive') return this.#copy(value.valueOf(), depth)
    if (kind === 'Date') {
      this.#count(2)
      return this.#made(value, new Date((value as Date).getTime()))
    }
    if (kind === 'ArrayBuffer' || kind === 'View') {
      this.#count((value as ArrayBuffer).byteLength)
      return this.#made(value, binaryOf(value as ArrayBuffer | ArrayBufferView))
    }
    let copy: object
    if (kind === 'Map') {
      const map = (copy = this.#made(value, new Map()))
      for (const [key, one] of value as typeof map) map.set(part(key), part(one))
    } else if (kind === 'Set') {
      const set = (copy = this.#made(value, new Set()))
      for (const one of value as typeof set) set.add(part(one))
    } else if (kind === 'RegExp') {
      const { source, flags } = value as RegExp
      this.#count(source.length)
      // The decoder gets U+FFFD for half of a surrogate pair, which can make a pattern invalid.
      copy = this.#made(value, new RegExp(Buffer.from(source).toString(), flags))
    } else {
      copy = this.#error(value as AggregateError, part)
    }
    for (const name of Object.keys(value))
      if (name !== 'name' || kind !== 'Error') this.#field(value, copy, name, depth)
    return copy
  }

  #error(value: AggregateError, part: (one: unknown) => unknown): object {
    const isAggregate = value instanceof AggregateError
    // The constructors would capture a stack trace.
    const copy = this.#made(value, Object.create((isAggregate ? AggregateError : Error).prototype))
    const parts = {
      name: part(value.name),
      message: part(value.message),
      cause: part(value.cause),
      errors: isAggregate ? part(value.errors) : undefined,
    }
    for (const [name, one] of Object.entries(parts)) {
      // The decoder would take a name such as `toString` for that of a class, and make `{}` of an error that is within its own cause.
      const isField =
        typeof one === 'object' ? this.repeated?.has(copy) : name === 'name' && String(one) in Object.prototype
      if (isField === true) this.fields.push([copy, name, one])
      else copy[name] = one
    }
    return copy
  }

  /** Libraries attach anything to their errors. So a field that cannot be encoded is left out, and the error is stored. */
  #field(owner: object, copy: object, name: string, depth: number): void {
    const [met, fields] = [this.#met.length, this.fields.length]
    try {
      const value: unknown = Reflect.get(owner, name)
      // A function would come back as undefined, and hide a method such as `toString`.
      if (typeof value === 'function') return
      this.#count(name.length)
      this.fields.splice(fields, 0, [copy, name, this.#copy(value, depth)])
    } catch (error) {
      if (error === NO_TREE || error instanceof MessageTooLargeError) throw error
      for (const unfinished of this.#met.splice(met)) this.#copies?.delete(unfinished)
      this.fields.length = fields
    }
  }
}

/** The type that an object is stored as. */
function kindOf(value: object): string {
  if (Array.isArray(value)) return 'Array'
  if (Object.getPrototypeOf(value) === Object.prototype) return 'Object'
  if (ArrayBuffer.isView(value)) return 'View'
  // Jest runs code in a sandbox, where `instanceof` fails for what Node makes, such as the result of `structuredClone`.
  const tag = value instanceof Object ? undefined : Object.prototype.toString.call(value).slice('[object '.length, -1)
  for (const type of KEPT_TYPES) if (value instanceof type || tag === type.name) return type.name
  return types.isBoxedPrimitive(value) ? 'Primitive' : 'Object'
}

/** A class of the application is stored by its `toJSON`. The built-in types keep their form. */
function usesToJson(value: { toJSON?: unknown }, kind: string, callsEach: boolean): boolean {
  const { toJSON } = value
  if (typeof toJSON !== 'function' || toJSON === Date.prototype.toJSON || kind === 'View') return false
  if (kind !== 'Array' && value.constructor?.name !== kind) return true
  return callsEach && (kind === 'Object' || kind === 'Array' || Object.hasOwn(value, 'toJSON'))
}

/** The same bytes with a built-in class. msgpackr finds the type of an array by the name of its class. */
function binaryOf(value: ArrayBuffer | ArrayBufferView): object {
  if (!ArrayBuffer.isView(value)) {
    const copy = new ArrayBuffer(value.byteLength)
    new Uint8Array(copy).set(new Uint8Array(value))
    return copy
  }
  const { buffer, byteOffset, byteLength } = value
  if (Buffer.isBuffer(value)) return Buffer.from(buffer, byteOffset, byteLength)
  const name: string = Reflect.get(TYPED_ARRAY.prototype, Symbol.toStringTag, value) ?? 'DataView'
  if (name === 'Float16Array') throw new TypeError('A Float16Array cannot be encoded')
  const Type = Reflect.get(globalThis, name)
  const view = new Type(buffer, byteOffset, byteLength / (Type.BYTES_PER_ELEMENT ?? 1))
  // msgpackr recognizes typed arrays through `Uint8Array`, which Jest takes from outside of its sandbox.
  return view instanceof TYPED_ARRAY || view instanceof DataView ? view : structuredClone(view)
}

/** Within a factor of two, and without making the digits of a huge number. */
function leastBytesOf(value: bigint, bytesMax: number): number {
  let bytes = 4
  while (bytes <= bytesMax && BigInt.asIntN(16 * bytes, value) !== value) bytes *= 2
  return bytes
}
