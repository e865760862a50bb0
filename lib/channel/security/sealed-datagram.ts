import { Buffer } from 'node:buffer'
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Random } from '../../base/runtime/runtime.js'
import type { GroupKeys } from './group-keys.js'
import { ReplayWindow } from './replay-window.js'

/*
 * A sealed datagram:
 *
 *   4  7f 'T' 'L' 02
 *   8  id of the group's keys
 *  16  random id of the sending process
 *   6  number of the datagram in that process
 *      the datagram, encrypted with AES-256-GCM
 *  16  authentication tag, which covers all bytes before it
 *
 * Each run of a process has its own key, so a number is never used twice with one key.
 */
const MAGIC: Buffer = Buffer.of(0x7f, 0x54, 0x4c, 0x02)
const KEY_ID_AT = 4
const INCARNATION_AT = 12
const NUMBER_AT = 28
const HEAD_BYTES = 34
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'
/** Limit for the senders whose keys and numbers are remembered. */
const INCARNATIONS_MAX = 1_024

/** Whether bytes are a sealed datagram, of whatever secret. */
export function isSealed(bytes: Uint8Array): boolean {
  return bytes.length >= HEAD_BYTES + TAG_BYTES && MAGIC.every((byte, at) => bytes[at] === byte)
}

/** Encrypts the datagrams of this process. */
export class DatagramSealer {
  readonly #head: Buffer
  readonly #key: Buffer
  #number = 0

  constructor(keys: GroupKeys, random: Random) {
    const incarnation = random.bytes(NUMBER_AT - INCARNATION_AT)
    this.#head = Buffer.concat([MAGIC, Buffer.from(keys.id, 'hex'), incarnation, Buffer.alloc(HEAD_BYTES - NUMBER_AT)])
    this.#key = incarnationKey(keys.datagram(), incarnation)
  }

  seal(datagram: Uint8Array): Uint8Array {
    const head = Buffer.from(this.#head)
    head.writeUIntBE(this.#number++, NUMBER_AT, HEAD_BYTES - NUMBER_AT)
    const cipher = createCipheriv(CIPHER, this.#key, nonceOf(head)).setAAD(head)
    return Buffer.concat([head, cipher.update(datagram), cipher.final(), cipher.getAuthTag()])
  }
}

/** Why a datagram was not accepted. */
export type DatagramRefusal = 'clear text' | 'another secret' | 'changed' | 'replayed'

interface Incarnation {
  readonly key: Buffer
  readonly window: ReplayWindow
}

/** Decrypts datagrams of members that share one of the secrets. */
export class DatagramOpener {
  readonly #keys: ReadonlyMap<string, Buffer>
  readonly #incarnations = new LRUCache<string, Incarnation>(upTo(INCARNATIONS_MAX))

  constructor(keys: readonly GroupKeys[]) {
    this.#keys = new Map(keys.map(one => [one.id, one.datagram()]))
  }

  open(sealed: Uint8Array): Uint8Array | DatagramRefusal {
    const bytes = Buffer.from(sealed.buffer, sealed.byteOffset, sealed.byteLength)
    if (!isSealed(bytes)) return 'clear text'
    const groupKey = this.#keys.get(bytes.toString('hex', KEY_ID_AT, INCARNATION_AT))
    if (groupKey === undefined) return 'another secret'
    const incarnationId = bytes.toString('latin1', KEY_ID_AT, NUMBER_AT)
    const known = this.#incarnations.get(incarnationId)
    const key = known?.key ?? incarnationKey(groupKey, bytes.subarray(INCARNATION_AT, NUMBER_AT))
    const datagram = decrypt(bytes, key)
    if (datagram === undefined) return 'changed'
    const incarnation = known ?? { key, window: new ReplayWindow() }
    // Only after the tag was checked, so that nobody without the secret can fill this memory.
    if (known === undefined) this.#incarnations.set(incarnationId, incarnation)
    return incarnation.window.take(bytes.readUIntBE(NUMBER_AT, HEAD_BYTES - NUMBER_AT)) ? datagram : 'replayed'
  }
}

function incarnationKey(groupKey: Buffer, incarnation: Uint8Array): Buffer {
  return Buffer.from(hkdfSync('sha256', groupKey, incarnation, 'datagrams of one life', groupKey.length))
}

function nonceOf(head: Buffer): Buffer {
  return Buffer.concat([Buffer.alloc(6), head.subarray(NUMBER_AT, HEAD_BYTES)])
}

function decrypt(bytes: Buffer, key: Buffer): Uint8Array | undefined {
  const head = bytes.subarray(0, HEAD_BYTES)
  const cipher = createDecipheriv(CIPHER, key, nonceOf(head), { authTagLength: TAG_BYTES })
  cipher.setAAD(head).setAuthTag(bytes.subarray(-TAG_BYTES))
  const datagram = cipher.update(bytes.subarray(HEAD_BYTES, -TAG_BYTES))
  try {
    cipher.final()
  } catch {
    return undefined
  }
  return datagram
}
