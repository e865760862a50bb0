import { Buffer } from 'node:buffer'
import { ByteReader, printable, UnreadableError } from '../bytes.js'
import { decodeUtf, shortAscii } from './modified-utf8.js'
import {
  DEPTH_MAX,
  FIRST_HANDLE,
  FLAG,
  isFlat,
  type JavaClass,
  type JavaContent,
  type JavaEnum,
  type JavaField,
  type JavaFieldValue,
  type JavaNode,
  type JavaObject,
  type JavaPart,
  type JavaString,
  lineageOf,
  MAGIC,
  TAG,
  WIDTHS,
} from './tree.js'

const ANCESTORS_MAX = 64
/** How many values a stream may have by default. Each takes up to 200 bytes of memory. */
const VALUES_MAX = 1_000_000
const BYTES_MAX = 4_096
/** A power of two. */
const SLOTS = 256

/** Java gave up writing a value, because a part of it is not serializable. */
class Aborted extends UnreadableError {}

/** Reads a stream of Java Object Serialization. Every method can throw an UnreadableError. */
export class JavaReader {
  readonly #input: ByteReader
  /** A number stands for an object that {@link boxedValue} has read, and is the place of its value. */
  #handles: (JavaNode | number)[] = []
  #valuesLeft: number
  /** Classes whose description is still being read. To use one would make a cycle of parents possible. */
  readonly #unfinished = new Set<JavaClass>()
  /** The classes that {@link boxedValue} may read. */
  readonly #boxes = new Set<unknown>()
  /** The last class that may have skipped its fields, which no reader can know without the class. */
  #suspect: string | undefined
  /** Where the last object began, if no other stands before it. */
  #firstAt: number | undefined

  constructor(bytes: Buffer, valuesMax: number = VALUES_MAX) {
    this.#input = new ByteReader(bytes)
    this.#valuesLeft = valuesMax
    if (this.#input.int() !== MAGIC) throw new UnreadableError('it is no Java stream')
  }

  get isAtEnd(): boolean {
    return this.#input.left === 0
  }

  /** The bytes of the object that was just read, if it cannot refer to an earlier one. */
  get wholeObject(): Buffer | undefined {
    return this.#firstAt === undefined ? undefined : this.#input.source.subarray(this.#firstAt, this.#input.at)
  }

  /** The next object. Undefined if Java could not write it. */
  object(): JavaNode | undefined {
    try {
      this.#skipResets()
      this.#firstAt = this.#handles.length === 0 ? this.#input.at : undefined
      return this.#node(0)
    } catch (error) {
      if (error instanceof Aborted) return undefined
      throw error instanceof UnreadableError ? this.failure(error.message) : error
    }
  }

  /** Lets {@link boxedValue} read further objects of this one's class, if their only data is one primitive field. */
  rememberBox(node: JavaNode | undefined): void {
    if (node?.kind === 'object' && isFlat(node) && node.parts.length === 1 && node.type.fields.length === 1)
      this.#boxes.add(node.type)
  }

  /**
   * Reads the next object if it is a new instance of a remembered class. The object is made only if something refers to it.
   * A state transfer has five such numbers for each session.
   */
  boxedValue(): number | bigint | undefined {
    const input = this.#input
    const { source, at } = input
    if (input.left < 6 || source[at] !== TAG.object || source[at + 1] !== TAG.reference) return undefined
    const type = this.#handles[source.readInt32BE(at + 2) - FIRST_HANDLE]
    if (!this.#boxes.has(type)) return undefined
    this.#handles.push(input.skip(6) + 6)
    return this.#primitive((type as JavaClass).fields[0] as JavaField)
  }

  /** All primitive values up to the next object. */
  block(): ByteReader {
    const blocks: Buffer[] = []
    this.#skipResets()
    while (this.#isAtBlock) blocks.push(this.#block())
    return new ByteReader(blocks.length === 1 ? (blocks[0] as Buffer) : Buffer.concat(blocks))
  }

  /** An error that names the class which has probably caused it. */
  failure(what: string): UnreadableError {
    if (this.#suspect === undefined) return new UnreadableError(what)
    return new UnreadableError(`${what}. Does writeObject of ${printable(this.#suspect)} call defaultWriteObject?`)
  }

  get #next(): number | undefined {
    return this.#input.source[this.#input.at]
  }

  get #isAtBlock(): boolean {
    return this.#next === TAG.block || this.#next === TAG.longBlock
  }

  #skipResets(): void {
    for (; this.#next === TAG.reset; this.#input.skip(1)) this.#handles = []
  }

  #count(): void {
    if (--this.#valuesLeft < 0) throw new UnreadableError('it has too many values')
  }

  #block(): Buffer {
    this.#count()
    const input = this.#input
    return input.bytes(input.byte() === TAG.block ? input.byte() : input.int())
  }

  #utf(length: number = this.#input.short()): string {
    this.#count()
    return utfAt(this.#input, length)
  }

  #known<T extends JavaNode>(node: T): T {
    this.#handles.push(node)
    return node
  }

  #node(outer: number): JavaNode {
    const depth = outer + 1
    if (depth > DEPTH_MAX) throw new UnreadableError(`objects are nested deeper than ${DEPTH_MAX}`)
    this.#count()
    const input = this.#input
    switch (input.byte()) {
      case TAG.null:
        return null
      case TAG.reference:
        return this.#referred(input.int() - FIRST_HANDLE)
      case TAG.string:
        return this.#known({ kind: 'string', text: this.#utf() })
      case TAG.longString:
        return this.#known({ kind: 'string', text: this.#utf(Number(input.long())) })
      case TAG.class:
        return this.#handles.length === 0 ? this.#firstClass(depth) : this.#namedClass(depth)
      case TAG.proxy:
        return this.#proxy(depth)
      case TAG.classObject:
        return this.#known({ kind: 'classObject', type: this.#type(depth) })
      case TAG.enum: {
        const constant = this.#known<JavaEnum>({ kind: 'enum', type: this.#type(depth), name: null })
        constant.name = this.#string(depth)
        return constant
      }
      case TAG.array:
        return this.#array(this.#type(depth), input.int(), depth)
      case TAG.object: {
        const object = this.#known<JavaObject>({ kind: 'object', type: this.#type(depth), parts: [] })
        // An array that grows by `push` takes room for 17 items, and a state transfer has a million objects.
        object.parts = lineageOf(object.type).map(type => this.#part(type, depth))
        return object
      }
      case TAG.aborted:
        // The exception stands between two resets.
        this.#handles = []
        this.#node(depth)
        this.#handles = []
        throw new Aborted()
      default:
        return unexpected('an unknown element')
    }
  }

  #referred(index: number): JavaNode {
    const known = this.#handles[index] ?? unexpected('a reference to nothing')
    if (typeof known !== 'number') return known
    const { source } = this.#input
    const type = this.#handles[source.readInt32BE(known - 4) - FIRST_HANDLE] as JavaClass
    const values = [readPrimitive((type.fields[0] as JavaField).code, source, known)]
    return (this.#handles[index] = { kind: 'object', type, parts: [{ values, written: undefined }] })
  }

  #string(depth: number): JavaString {
    const node = this.#node(depth)
    return node?.kind === 'string' ? node : unexpected('no string where one belongs')
  }

  #type(depth: number): JavaClass {
    const node = this.#node(depth)
    return node?.kind === 'class' && !this.#unfinished.has(node) ? node : unexpected('no class where one belongs')
  }

  #firstClass(depth: number): JavaNode {
    const input = this.#input
    const start = input.at
    const known = knownFirstClass(input.source, start)
    if (known === undefined) {
      this.#namedClass(depth)
      rememberFirstClass(input.source.subarray(start, input.at), this.#handles as JavaNode[])
    } else {
      input.skip(known.bytes.length)
      this.#handles = [...known.handles]
    }
    return this.#handles[0] as JavaClass
  }

  #namedClass(depth: number): JavaClass {
    const input = this.#input
    return this.#class({ name: this.#utf(), uid: input.long(), flags: input.byte() }, input.short(), depth)
  }

  #proxy(depth: number): JavaClass {
    const interfaces: string[] = []
    for (let left = this.#input.int(); left > 0; left--) interfaces.push(this.#utf())
    return this.#class({ name: 'java.lang.reflect.Proxy', uid: 0n, flags: FLAG.serializable, interfaces }, 0, depth)
  }

  #class(head: Pick<JavaClass, 'name' | 'uid' | 'flags' | 'interfaces'>, fields: number, depth: number): JavaClass {
    const { name, uid, flags, interfaces } = head
    const type = this.#known<JavaClass>({
      kind: 'class',
      name,
      uid,
      flags,
      interfaces,
      fields: [],
      annotation: [],
      parent: null,
    })
    this.#unfinished.add(type)
    while (type.fields.length < fields) {
      const code = String.fromCharCode(this.#input.byte())
      type.fields.push({ code, name: this.#utf(), signature: code in WIDTHS ? undefined : this.#string(depth) })
    }
    type.annotation = this.#written(depth)
    if (this.#next === TAG.null) this.#input.skip(1)
    else type.parent = this.#type(depth)
    let ancestors = 0
    for (let one = type.parent; one !== null; one = one.parent)
      if (++ancestors > ANCESTORS_MAX) unexpected('too many superclasses')
    this.#unfinished.delete(type)
    return type
  }

  #array(type: JavaClass, length: number, depth: number): JavaNode {
    const width = WIDTHS[type.name.charAt(1)]
    if (width !== undefined) return this.#known({ kind: 'array', type, items: this.#input.bytes(length * width) })
    const items: JavaNode[] = []
    const array = this.#known({ kind: 'array', type, items })
    while (items.length < length) items.push(this.#node(depth))
    return array
  }

  #part({ name, flags, fields }: JavaClass, depth: number): JavaPart {
    this.#count()
    if ((flags & FLAG.externalizable) !== 0) {
      if ((flags & FLAG.blocks) === 0) unexpected(`${printable(name)} in the format of Java 1.1`)
      return { values: [], written: this.#written(depth) }
    }
    const writes = (flags & FLAG.writes) !== 0
    if (writes && fields.length > 0 && !name.startsWith('java.')) this.#suspect = name
    const values: JavaFieldValue[] = []
    for (const field of fields) {
      if (field.signature === undefined) values.push(this.#primitive(field))
      else if (writes && (this.#isAtBlock || this.#next === TAG.end)) break
      else values.push(this.#node(depth))
    }
    return { values: values.slice(), written: writes ? this.#written(depth) : undefined }
  }

  #primitive({ code }: JavaField): number | bigint {
    this.#count()
    return readPrimitive(code, this.#input.source, this.#input.skip(WIDTHS[code] as number))
  }

  #written(depth: number): JavaContent[] {
    const contents: JavaContent[] = []
    while (this.#next !== TAG.end) contents.push(this.#isAtBlock ? this.#block() : this.#node(depth))
    this.#input.skip(1)
    return contents
  }
}

/** Reads a value of the primitive type with this code. */
export function readPrimitive(code: string, bytes: Buffer, at: number): number | bigint {
  if (code === 'J') return bytes.readBigInt64BE(at)
  if (code === 'D') return bytes.readDoubleBE(at)
  if (code === 'F') return bytes.readFloatBE(at)
  return code === 'C' ? bytes.readUInt16BE(at) : bytes.readIntBE(at, WIDTHS[code] as number)
}

/** Reads what Java's `writeUTF` has written. */
export function readUtf(block: ByteReader): string {
  return utfAt(block, block.short())
}

function utfAt(input: ByteReader, length: number): string {
  const start = input.skip(length)
  return shortAscii(input.source, start, length) ?? decodeUtf(input.source.subarray(start, start + length))
}

function unexpected(what: string): never {
  throw new UnreadableError(`the Java stream has ${what}`)
}

/** The description of a class at the start of a stream, and the handles that it has made. The class is the first. */
interface FirstClass {
  readonly bytes: Buffer
  readonly handles: readonly JavaNode[]
}

/**
 * Every message and every value is a stream of its own, which begins with the description of its class. At the start of a stream,
 * equal bytes mean an equal class, so each is read once.
 */
const known: (FirstClass | undefined)[] = new Array(SLOTS).fill(undefined)

/** The class whose description begins at `start`, behind its tag, if it has been read before. */
function knownFirstClass(source: Buffer, start: number): FirstClass | undefined {
  const first = known[slotOf(source, start)]
  const end = Math.min(source.length, start + (first?.bytes.length ?? 0))
  return first?.bytes.compare(source, start, end) === 0 ? first : undefined
}

/** Remembers a description. Annotations are views of their message, so a class with one is not kept. */
function rememberFirstClass(bytes: Buffer, handles: readonly JavaNode[]): void {
  const isPlain = handles.every(node => node?.kind !== 'class' || node.annotation.length === 0)
  if (isPlain && bytes.length <= BYTES_MAX)
    known[slotOf(bytes, 0)] = { bytes: Buffer.from(bytes), handles: [...handles] }
}

/** From the length of the name, its last letter, and the last byte of the serialVersionUID. */
function slotOf(source: Buffer, start: number): number {
  const length = source[start + 1] ?? 0
  return (31 * length + (source[start + 1 + length] ?? 0) + (source[start + 9 + length] ?? 0)) & (SLOTS - 1)
}
