import { Buffer } from 'node:buffer'
import { ByteReader, printable, UnreadableError } from '../bytes.js'
import { FieldGuesses } from './field-guesses.js'
import { decodeUtf, shortAscii } from './modified-utf8.js'
import { Nesting, type Rest } from './nesting.js'
import {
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
/** Only the descriptions of classes are read by recursion. */
const CLASS_DEPTH_MAX = 200
/** How many values a stream may have by default. Each takes up to 200 bytes of memory. */
const VALUES_MAX = 1_000_000
const BYTES_MAX = 4_096
/** A power of two. */
const SLOTS = 256

/** Java gave up writing a value, because a part of it is not serializable. */
class Aborted extends UnreadableError {}

/** A stream has more values than its reader may hold. */
export class TooManyValuesError extends UnreadableError {}

/** Calls `read` with a reader of the stream. If the stream makes no sense, it calls it again with other {@link FieldGuesses}. */
export function readStream<T>(bytes: Buffer, read: (reader: JavaReader) => T, valuesMax?: number): T {
  for (const guesses = new FieldGuesses(); ;) {
    const reader = new JavaReader(bytes, valuesMax, guesses)
    try {
      return read(reader)
    } catch (error) {
      if (!isMisread(error) || !guesses.next(reader.at)) throw error
    }
  }
}

/** Whether a wrong guess can have caused an error. */
export function isMisread(error: unknown): error is UnreadableError {
  return error instanceof UnreadableError && !(error instanceof TooManyValuesError)
}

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
  readonly #guesses: FieldGuesses
  readonly #nesting = new Nesting()
  /** Where the last object began, if no other stands before it. */
  #firstAt: number | undefined

  constructor(bytes: Buffer, valuesMax: number = VALUES_MAX, guesses: FieldGuesses = new FieldGuesses()) {
    this.#guesses = guesses
    this.#input = new ByteReader(bytes)
    this.#valuesLeft = valuesMax
    if (this.#input.int() !== MAGIC) throw new UnreadableError('it is no Java stream')
  }

  get isAtEnd(): boolean {
    return this.#input.left === 0
  }

  /** How many bytes have been read. */
  get at(): number {
    return this.#input.at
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
      throw isMisread(error) ? this.failure(error.message) : error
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
    const { suspect } = this.#guesses
    if (suspect === undefined) return new UnreadableError(what)
    return new UnreadableError(`${what}. Let writeObject of ${printable(suspect)} call defaultWriteObject first`)
  }

  get #next(): number | undefined {
    return this.#input.source[this.#input.at]
  }

  get #isAtBlock(): boolean {
    return this.#next === TAG.block || this.#next === TAG.longBlock
  }

  /** Whether the next byte can begin an object or a block. */
  get #isAtContent(): boolean {
    const next = this.#next ?? 0
    return next >= TAG.null && next <= TAG.enum && next !== TAG.end
  }

  #skipResets(): void {
    for (; this.#next === TAG.reset; this.#input.skip(1)) this.#handles = []
  }

  #count(): void {
    if (--this.#valuesLeft < 0) throw new TooManyValuesError('it has too many values')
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
    if (outer > CLASS_DEPTH_MAX) unexpected(`classes that are nested deeper than ${CLASS_DEPTH_MAX}`)
    return this.#nesting.finish(() => this.#begin(outer + 1))
  }

  /** An object or array is still empty when it is returned. */
  #begin(depth: number): JavaNode {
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
        this.#nesting.begin(this.#parts(object, depth))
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
    const annotation: JavaContent[] = []
    this.#nesting.finish(() => this.#nesting.begin(this.#contents(annotation, depth)))
    this.#input.skip(1)
    type.annotation = annotation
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
    this.#nesting.begin(this.#elements(items, length, depth))
    return array
  }

  *#elements(items: JavaNode[], length: number, depth: number): Rest {
    while (items.length < length) yield void items.push(this.#begin(depth))
  }

  *#parts(object: JavaObject, depth: number): Rest {
    const parts: JavaPart[] = []
    for (const type of lineageOf(object.type)) {
      this.#count()
      const { name, flags, fields } = type
      if ((flags & (FLAG.externalizable | FLAG.blocks)) === FLAG.externalizable)
        unexpected(`${printable(name)} in the format of Java 1.1`)
      const writes = (flags & (FLAG.writes | FLAG.externalizable)) !== 0
      const isExternal = (flags & FLAG.externalizable) !== 0
      const place = isExternal ? 0 : this.#placeOfFields(type)
      const before: JavaContent[] | undefined = place > 0 ? [] : undefined
      while (before !== undefined && before.length < place && this.#isAtContent)
        yield void before.push(this.#content(depth))
      const hasFields = !isExternal && (place < Infinity || this.#next !== TAG.end)
      const values: JavaFieldValue[] = []
      for (const field of hasFields ? fields : []) {
        if (field.signature === undefined) values.push(this.#primitive(field))
        else if (writes && (this.#isAtBlock || this.#next === TAG.end)) break
        else yield void values.push(this.#begin(depth))
      }
      const written: JavaContent[] | undefined = writes ? [] : undefined
      if (written !== undefined) {
        yield* this.#contents(written, depth)
        this.#input.skip(1)
      }
      // An array that grows by `push` takes room for 17 items, and a state transfer has a million objects.
      parts.push({ ...(before && { before }), values: values.slice(), written })
    }
    object.parts = parts.slice()
  }

  #placeOfFields({ name, flags, fields: [first] }: JavaClass): number {
    // Primitive fields come first. Other fields are read alike, wherever they stand.
    if ((flags & FLAG.writes) === 0 || first === undefined || first.signature !== undefined) return 0
    if ((!this.#isAtContent && this.#next !== TAG.end) || name.startsWith('java.')) return 0
    return this.#guesses.placeIn(name)
  }

  #primitive({ code }: JavaField): number | bigint {
    this.#count()
    return readPrimitive(code, this.#input.source, this.#input.skip(WIDTHS[code] as number))
  }

  /** Stops before the end mark. */
  *#contents(contents: JavaContent[], depth: number): Rest {
    while (this.#next !== TAG.end) yield void contents.push(this.#content(depth))
  }

  #content(depth: number): JavaContent {
    return this.#isAtBlock ? this.#block() : this.#begin(depth)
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
