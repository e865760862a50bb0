import { Buffer } from 'node:buffer'
import type { MemberId } from '../../channel/membership/member.js'
import type { Dot } from './stamp.js'

/** Room for an id, `#` and the digits of a number. */
const bytes = Buffer.alloc(64)
const ID_LENGTH = 32
let last: MemberId = ''

/** Makes the same string as `dotText`, faster: a joined string must be flattened before a Map can find it. */
export function keyText(origin: MemberId, seq: number): RecordKey {
  if (origin.length !== ID_LENGTH) return `${origin}#${seq}`
  if (origin !== last) {
    bytes.write(`${origin}#`, 'latin1')
    last = origin
  }
  let digits = 1
  for (let bound = 10; bound <= seq; bound *= 10) digits++
  const end = ID_LENGTH + 1 + digits
  let rest = seq
  for (let at = end - 1; at > ID_LENGTH; at--) {
    const tenth = Math.floor(rest / 10)
    bytes[at] = 48 + (rest - 10 * tenth)
    rest = tenth
  }
  return bytes.toString('latin1', 0, end)
}

/** The key of a record: `<origin>#<seq>` of the delta that created it. So a key is unique and never used twice. */
export type RecordKey = string

/** The dot of the delta that created a record. */
export function creationDot(key: RecordKey): Dot {
  const cut = key.lastIndexOf('#')
  return { origin: key.slice(0, cut), seq: Number(key.slice(cut + 1)) }
}

/** Each index of a new record asks for its origin. */
let asked = { key: '', origin: '' }

/** The origin of the delta that created a record. Equal origins in a row are the same string, which a Map need not hash again. */
export function originOf(key: RecordKey): MemberId {
  if (key === asked.key) return asked.origin
  const origin = key.slice(0, separatorOf(key))
  asked = { key, origin: origin === asked.origin ? asked.origin : origin }
  return asked.origin
}

/** The number behind the last `#` of a key. */
export function seqOf(key: RecordKey): number {
  return seqFrom(key, separatorOf(key) + 1)
}

function separatorOf(key: RecordKey): number {
  let at = key.length - 1
  while (at > 0 && key.charCodeAt(at) !== 35) at--
  return at
}

/** The number that begins at a place of a key. */
export function seqFrom(key: RecordKey, start: number): number {
  let seq = 0
  for (let at = start; at < key.length; at++) seq = seq * 10 + (key.charCodeAt(at) - 48)
  return seq
}
