import { Buffer } from 'node:buffer'
import { isAnyArrayBuffer } from 'node:util/types'

/** A list as it is published: JSON, or a plain copy if it contains binary data. */
export type Payload = string | unknown[]

/** Takes what Socket.IO would send to a client: `toJSON` applies, and binary data stays binary. Later changes do not affect the result. */
export function toPayload(list: readonly unknown[]): Payload {
  return hasBinary(list) ? (plainCopy(list) as unknown[]) : JSON.stringify(list)
}

/** The list in a payload. */
export function fromPayload<List extends unknown[]>(payload: Payload): List {
  return typeof payload === 'string' ? JSON.parse(payload) : (payload as List)
}

function isBinary(value: unknown): value is ArrayBufferView | ArrayBufferLike {
  return ArrayBuffer.isView(value) || isAnyArrayBuffer(value)
}

function shown(value: unknown): unknown {
  const toJson = (value as { toJSON?: unknown } | undefined)?.toJSON
  return typeof toJson === 'function' && !isBinary(value) ? toJson.call(value) : value
}

function hasBinary(given: unknown): boolean {
  const value = typeof given === 'object' ? shown(given) : undefined
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) ? value.some(hasBinary) : isBinary(value) || Object.values(value).some(hasBinary)
}

/** Undefined for what JSON leaves out. */
function plainCopy(given: unknown): unknown {
  const value = shown(given)
  if (typeof value === 'string') return value
  if (typeof value !== 'object' || value === null) {
    const text: string | undefined = JSON.stringify(value)
    return text && JSON.parse(text)
  }
  if (ArrayBuffer.isView(value)) return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))
  if (isAnyArrayBuffer(value)) return Buffer.from(new Uint8Array(value))
  if (Array.isArray(value)) return Array.from(value, item => plainCopy(item) ?? null)
  const entries = Object.entries(value).map(([name, item]) => [name, plainCopy(item)])
  return Object.fromEntries(entries.filter(([, item]) => item !== undefined))
}
