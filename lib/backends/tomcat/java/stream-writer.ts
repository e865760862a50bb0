import { Buffer } from 'node:buffer'
import { ByteWriter, UnreadableError } from '../bytes.js'
import { encodeUtf, isPlainUtf } from './modified-utf8.js'
import type { JavaArray, JavaClass, JavaContent, JavaField, JavaNode, JavaObject } from './tree.js'
import { DEPTH_MAX, FIRST_HANDLE, lineageOf, MAGIC, TAG, WIDTHS } from './tree.js'

const scratch = Buffer.alloc(8)

/** Writes a stream of Java Object Serialization. Throws an UnreadableError if it gets too large or too deep. */
export class JavaWriter {
  readonly #output: ByteWriter
  readonly #handles = new Map<JavaNode, number>()

  constructor(maxBytes?: number) {
    this.#output = new ByteWriter(maxBytes).int(MAGIC)
  }

  /** Adds an object, or a block of primitive values. */
  write(content: JavaContent): this {
    this.#content(content, 0)
    return this
  }

  done(): Buffer {
    return this.#output.done()
  }

  #content(node: JavaContent, outer: number): unknown {
    const output = this.#output
    if (Buffer.isBuffer(node)) {
      return node.length > 255
        ? output.byte(TAG.longBlock).sized(node)
        : output.byte(TAG.block).byte(node.length).bytes(node)
    }
    const depth = outer + 1
    if (depth > DEPTH_MAX) throw new UnreadableError(`objects are nested deeper than ${DEPTH_MAX}`)
    if (node === null) return output.byte(TAG.null)
    const handle = this.#handles.get(node)
    if (handle !== undefined) return output.byte(TAG.reference).int(handle)
    if (node.kind !== 'string' && node.kind !== 'class') {
      output.byte(TAG[node.kind])
      this.#content(node.type, depth)
    }
    this.#handles.set(node, FIRST_HANDLE + this.#handles.size)
    if (node.kind === 'string') return this.#string(node.text)
    if (node.kind === 'class') return this.#class(node, depth)
    if (node.kind === 'enum') return this.#content(node.name, depth)
    if (node.kind === 'array') return this.#array(node, depth)
    return node.kind === 'object' && this.#object(node, depth)
  }

  #string(text: string): void {
    if (isPlainUtf(text)) return void this.#output.byte(TAG.string).short(text.length).latin1(text)
    const bytes = encodeUtf(text)
    if (bytes.length > 0xffff) this.#output.byte(TAG.longString).long(bytes.length).bytes(bytes)
    else this.#output.byte(TAG.string).short(bytes.length).bytes(bytes)
  }

  #class({ name, uid, flags, fields, interfaces, annotation, parent }: JavaClass, depth: number): void {
    const output = this.#output
    if (interfaces === undefined) writeUtf(output.byte(TAG.class), name).long(uid).byte(flags).short(fields.length)
    else output.byte(TAG.proxy).int(interfaces.length)
    for (const one of interfaces ?? []) writeUtf(output, one)
    for (const field of fields) {
      writeUtf(output.byte(field.code.charCodeAt(0)), field.name)
      if (field.signature !== undefined) this.#content(field.signature, depth)
    }
    this.#written(annotation, depth)
    this.#content(parent, depth)
  }

  #array({ type, items }: JavaArray, depth: number): void {
    this.#output.int(items.length / (WIDTHS[type.name.charAt(1)] ?? 1))
    if (Buffer.isBuffer(items)) this.#output.bytes(items)
    else for (const item of items) this.#content(item, depth)
  }

  #object({ type, parts }: JavaObject, depth: number): void {
    const lineage = lineageOf(type)
    for (const [level, { values, written }] of parts.entries()) {
      const { fields } = lineage[level] as JavaClass
      for (const [at, value] of values.entries()) {
        if (typeof value === 'object') this.#content(value, depth)
        else this.#primitive((fields[at] as JavaField).code, value)
      }
      if (written !== undefined) this.#written(written, depth)
    }
  }

  #primitive(code: string, value: number | bigint): unknown {
    const output = this.#output
    if (typeof value === 'bigint' || code === 'J') return output.long(value)
    if (code === 'D') return output.bytes(scratch.subarray(0, scratch.writeDoubleBE(value)))
    if (code === 'F') return output.bytes(scratch.subarray(0, scratch.writeFloatBE(value)))
    if (code === 'I') return output.int(value)
    return WIDTHS[code] === 2 ? output.short(value & 0xffff) : output.byte(value & 0xff)
  }

  #written(contents: readonly JavaContent[], depth: number): void {
    for (const content of contents) this.#content(content, depth)
    this.#output.byte(TAG.end)
  }
}

/** Writes as Java's `writeUTF` does. */
export function writeUtf(output: ByteWriter, text: string): ByteWriter {
  if (isPlainUtf(text)) return output.short(text.length).latin1(text)
  const bytes = encodeUtf(text)
  if (bytes.length > 0xffff) throw new UnreadableError('a name has more than 65,535 bytes')
  return output.short(bytes.length).bytes(bytes)
}
