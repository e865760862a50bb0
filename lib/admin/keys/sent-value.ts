import { Buffer } from 'node:buffer'
import { inspect, isDeepStrictEqual } from 'node:util'
import type { SentValue } from './key-requests.js'

/** Members refuse messages above 1 MiB, unless their option `receiver.maxFrameBytes` says otherwise. */
export const VALUE_BYTES_MAX = 900_000
/** JSON needs up to six bytes for a character. */
const SHORTENED_LENGTH = 100_000

/** Converts a value of the application, so that it fits into a response, and can be printed as JSON. */
export function sentValueOf(value: unknown): SentValue {
  const plain = isJson(value) ? value : inspect(value, { depth: 20, maxArrayLength: 1_000, maxStringLength: null })
  const json = JSON.stringify(plain)
  if (Buffer.byteLength(json) <= VALUE_BYTES_MAX) return { json }
  const text = typeof plain === 'string' ? plain : json
  return { json: JSON.stringify(`${text.slice(0, SHORTENED_LENGTH)}…`), isShortened: true }
}

/** The reverse of {@link sentValueOf}, as fields of a result. */
export function valueIn({ json, isShortened }: SentValue): { readonly value: unknown; readonly isShortened?: true } {
  return { value: JSON.parse(json), ...(isShortened && { isShortened }) }
}

/** A Map or a Date would change in JSON, and a BigInt or a cycle throws. */
function isJson(value: unknown): boolean {
  try {
    return isDeepStrictEqual(JSON.parse(JSON.stringify(value)), value)
  } catch {
    return false
  }
}
