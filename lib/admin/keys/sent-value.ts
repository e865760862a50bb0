import { Buffer } from 'node:buffer'
import { inspect, isDeepStrictEqual } from 'node:util'
import type { SentValue } from './key-requests.js'
import { taggedJsonOf } from './tagged-json.js'

/** Members refuse messages above 1 MiB, unless their option `receiver.maxFrameBytes` says otherwise. */
export const VALUE_BYTES_MAX = 900_000
/** JSON needs up to six bytes for a character. */
const SHORTENED_LENGTH = 100_000

/** Converts a value of the application, so that it fits into a response, and can be printed as JSON. */
export function sentValueOf(value: unknown): SentValue {
  if (isJson(value)) return fitted(value)
  const sent = fitted(inspect(value, { depth: 20, maxArrayLength: 1_000, maxStringLength: null }))
  const tagged = taggedJsonOf(value)
  const fits = tagged !== undefined && bytesOf({ ...sent, tagged }) <= VALUE_BYTES_MAX
  return fits ? { ...sent, tagged } : { ...sent, isShortened: true }
}

/** What a value takes in a response. */
export function bytesOf({ json, tagged = '' }: SentValue): number {
  return Buffer.byteLength(json) + Buffer.byteLength(tagged)
}

/** A value as fields of a result. */
export interface ShownValue {
  /** If JSON cannot express it, this is a text for people. */
  readonly value: unknown
  /** Only with such a text: the value with its structure. */
  readonly data?: unknown
  readonly isShortened?: true
}

/** The reverse of {@link sentValueOf}. */
export function valueIn({ json, tagged, isShortened }: SentValue): ShownValue {
  return { value: JSON.parse(json), ...(tagged && { data: JSON.parse(tagged) }), ...(isShortened && { isShortened }) }
}

function fitted(plain: unknown): SentValue {
  const json = JSON.stringify(plain)
  if (Buffer.byteLength(json) <= VALUE_BYTES_MAX) return { json }
  const text = typeof plain === 'string' ? plain : json
  return { json: JSON.stringify(`${text.slice(0, SHORTENED_LENGTH)}…`), isShortened: true }
}

/** A Map or a Date would change in JSON, and a BigInt or a cycle throws. */
function isJson(value: unknown): boolean {
  try {
    return isDeepStrictEqual(JSON.parse(JSON.stringify(value)), value)
  } catch {
    return false
  }
}
