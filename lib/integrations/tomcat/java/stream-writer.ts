import { Buffer } from 'node:buffer'
import { ByteWriter, UnreadableError } from '../bytes.js'
import { encodeUtf, isPlainUtf } from './modified-utf8.js'
import { Nesting, type Rest } from './nesting.js'
import type { JavaArray, JavaClass, JavaContent, JavaField, JavaNode, JavaObject, JavaString } from './tree.js'
import { FIRST_HANDLE, lineageOf, MAGIC, TAG, WIDTHS } from './tree.js'

const scratch = Buffer.alloc(8)

/** Writes a stream of Java Object Serialization. Throws an UnreadableError if it gets too large. */
export class JavaWriter {
  readonly #output: ByteWriter
  readonly #handles = new Map<JavaNode, number>()
  readonly #nesting = new Nesting()

  constructor(maxBytes?: number) {
    this.#output = new ByteWriter(maxBytes).int(MAGIC)
  }

  /** Adds an object, or a block of primitive values. */
  write(content: JavaContent): this {
    this.#nesting.finish(() => this.#begin(content))
    return this
  }

  done(): Buffer {
    return this.#output.done()
  }

  #begin(node: JavaContent): unknown {
    const output = this.#output
    if (Buffer.isBuffer(node)) {
      return node.length > 255
        ? output.byte(TAG.longBlock).sized(node)
        : output.byte(TAG.block).byte(node.length).bytes(node)
    }
    if (node === null) return output.byte(TAG.null)
    const handle = this.#handles.get(node)
    if (handle !== undefined) return output.byte(TAG.reference).int(handle)
    if (node.kind !== 'string' && node.kind !== 'class') return this.#nesting.begin(this.#instance(node))
    this.#remember(node)
    return node.kind === 'string' ? this.#string(node.text) : this.#nesting.begin(this.#class(node))
  }

  #remember(node: JavaNode): void {
    this.#handles.set(node, FIRST_HANDLE + this.#handles.size)
  }

  *#instance(node: Exclude<JavaNode, JavaString | JavaClass | null>): Rest {
    this.#output.byte(TAG[node.kind])
    yield void this.#begin(node.type)
    this.#remember(node)
    if (node.kind === 'enum') this.#begin(node.name)
    else if (node.kind === 'array') yield* this.#array(node)
    else if (node.kind === 'object') yield* this.#object(node)
  }

  #string(text: string): void {
    if (isPlainUtf(text)) return void this.#output.byte(TAG.string).short(text.length).latin1(text)
    const bytes = encodeUtf(text)
    if (bytes.length > 0xffff) this.#output.byte(TAG.longString).long(bytes.length).bytes(bytes)
    else this.#output.byte(TAG.string).short(bytes.length).bytes(bytes)
  }

  *#class({ name, uid, flags, fields, interfaces, annotation, parent }: JavaClass): Rest {
    const output = this.#output
    if (interfaces === undefined) writeUtf(output.byte(TAG.class), name).long(uid).byte(flags).short(fields.length)
    else output.byte(TAG.proxy).int(interfaces.length)
    for (const one of interfaces ?? []) writeUtf(output, one)
    for (const field of fields) {
      writeUtf(output.byte(field.code.charCodeAt(0)), field.name)
      if (field.signature !== undefined) this.#begin(field.signature)
    }
    yield* this.#contents(annotation)
    output.byte(TAG.end)
    yield void this.#begin(parent)
  }

  *#array({ type, items }: JavaArray): Rest {
    this.#output.int(items.length / (WIDTHS[type.name.charAt(1)] ?? 1))
    if (Buffer.isBuffer(items)) this.#output.bytes(items)
    else yield* this.#contents(items)
  }

  *#object({ type, parts }: JavaObject): Rest {
    const lineage = lineageOf(type)
    for (const [level, { before, values, written }] of parts.entries()) {
      const { fields } = lineage[level] as JavaClass
      if (before !== undefined) yield* this.#contents(before)
      for (const [at, value] of values.entries()) {
        if (typeof value === 'object') yield void this.#begin(value)
        else writePrimitive(this.#output, (fields[at] as JavaField).code, value)
      }
      if (written === undefined) continue
      yield* this.#contents(written)
      this.#output.byte(TAG.end)
    }
  }

  *#contents(contents: readonly JavaContent[]): Rest {
    for (const content of contents) yield void this.#begin(content)
  }
}

/** Writes a value of the primitive type with this code. */
export function writePrimitive(output: ByteWriter, code: string, value: number | bigint): ByteWriter {
  if (typeof value === 'bigint' || code === 'J') return output.long(value)
  if (code === 'D') return output.bytes(scratch.subarray(0, scratch.writeDoubleBE(value)))
  if (code === 'F') return output.bytes(scratch.subarray(0, scratch.writeFloatBE(value)))
  if (code === 'I') return output.int(value)
  return WIDTHS[code] === 2 ? output.short(value & 0xffff) : output.byte(value & 0xff)
}

/** Writes as Java's `writeUTF` does. */
export function writeUtf(output: ByteWriter, text: string): ByteWriter {
  if (isPlainUtf(text)) return output.short(text.length).latin1(text)
  const bytes = encodeUtf(text)
  if (bytes.length > 0xffff) throw new UnreadableError('a name has more than 65,535 bytes')
  return output.short(bytes.length).bytes(bytes)
}
