import { Buffer, isUtf8 } from 'node:buffer'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import { PRINCIPAL } from '../../sessions/session/principal.js'
import { fieldOf, nameOf } from '../database/stored-session.js'

/** The text of PostgreSQL cannot hold NUL or half a surrogate pair. They are written as this character and four hex digits. */
const ESCAPE = '\u0001'
const UNSTORABLE = new RegExp(`[\\0${ESCAPE}\\p{Surrogate}]`, 'gu')
const ESCAPED = new RegExp(`${ESCAPE}([\\da-f]{4})`, 'g')
/** How a value in base64 begins, if SQL reads it as text. */
const BASE64 = '["'

/** An id or a name as the database has it. */
export function stored(text: string): string {
  return text.replace(UNSTORABLE, unit => ESCAPE + unit.charCodeAt(0).toString(16).padStart(4, '0'))
}

/** Undoes {@link stored}. */
export function restored(text: string): string {
  return text.replace(ESCAPED, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

/** Changes as a JSON object. A removed attribute is null. */
export function patchOf(writes: AttributeWrites): string {
  const fields: string[] = []
  for (const [name, bytes] of writes)
    fields.push(`${JSON.stringify(stored(fieldOf(name)))}:${bytes === undefined ? 'null' : jsonOf(name, bytes)}`)
  return `{${fields.join()}}`
}

/** The attributes in the JSON of a row. */
export function attributesOf(json: string): AttributeWrites {
  const fields = Object.entries(Object(JSON.parse(json)))
  return new Map(fields.map(([field, value]) => [nameOf(restored(field)), bytesOf(value)]))
}

/** A value from the JSON of a row. Another program may have written any JSON in place of a string. */
export function bytesOf(value: unknown): Uint8Array | undefined {
  if (value === null) return undefined
  const [base64] = Array.isArray(value) && value.length === 1 ? value : []
  const [text, encoding] =
    typeof base64 === 'string'
      ? [base64, 'base64' as const]
      : [typeof value === 'string' ? value : JSON.stringify(value), 'utf8' as const]
  // Not from Node's pool, of which a small value in the cache would keep 8 KB.
  const bytes = Buffer.allocUnsafeSlow(Buffer.byteLength(text, encoding))
  return bytes.subarray(0, bytes.write(text, encoding))
}

/** A principal as the column `principal` has it. */
export function principalColumn(principal: string): string {
  const json = jsonOf(PRINCIPAL, Buffer.from(principal))
  return json.startsWith(BASE64) ? json : JSON.parse(json)
}

/** Undoes {@link principalColumn}. */
export function principalIn(column: string): string {
  return column.startsWith(BASE64) ? Buffer.from(column.slice(2, -2), 'base64').toString() : column
}

/** A string if the bytes are text, otherwise `["BASE64"]`. Nested JSON would not do, because jsonb changes the order of keys. */
function jsonOf(name: string, bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const text = isUtf8(buffer) && !buffer.includes(0) ? buffer.toString() : undefined
  const isAmbiguous = name === PRINCIPAL && text?.startsWith(BASE64)
  return text === undefined || isAmbiguous ? `["${buffer.toString('base64')}"]` : JSON.stringify(text)
}
