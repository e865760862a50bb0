import { Buffer } from 'node:buffer'
import { type CipherGCM, createCipheriv, createDecipheriv, type DecipherGCM } from 'node:crypto'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock, Random } from '../../../base/runtime/runtime.js'
import { ByteReader, ByteWriter, UnreadableError } from '../bytes.js'
import type { TribesInterceptor } from './interceptors.js'

const BLOCK_BYTES = 16
/** Tomcat allows 10 s. We allow more, because messages wait in their sockets while this process is paused. */
const REPLAY_WINDOW_MS = 60_000
const NONCES_MAX = 65_536

/** The settings of an EncryptInterceptor. */
export interface Encryption {
  readonly key: Buffer
  readonly mode: 'gcm' | 'cbc' | 'cfb' | 'ofb'
  /** Whether the time of sending is encrypted with the message, as newer Tomcats do against replays. */
  readonly hasTimestamp: boolean
}

/** EncryptInterceptor. */
export function encrypt({ key, mode, hasTimestamp }: Encryption, clock: Clock, random: Random): TribesInterceptor {
  const algorithm = `aes-${key.length * 8}-${mode}`
  const isGcm = mode === 'gcm'
  const nonceBytes = isGcm ? 12 : BLOCK_BYTES
  /** A message up to this time could be a replay whose nonce is forgotten. */
  let forgottenMs = 0
  const nonces = new LRUCache<string, number>({
    ...upTo(NONCES_MAX),
    dispose: sentAtMs => (forgottenMs = Math.max(forgottenMs, sentAtMs)),
  })

  function open(nonce: Buffer, sealed: Buffer): Buffer {
    try {
      const decipher = createDecipheriv(algorithm, key, nonce).setAutoPadding(false) as DecipherGCM
      if (sealed.length < BLOCK_BYTES) throw new RangeError()
      if (isGcm) decipher.setAuthTag(sealed.subarray(-BLOCK_BYTES))
      const plain = decipher.update(isGcm ? sealed.subarray(0, -BLOCK_BYTES) : sealed)
      decipher.final()
      const bare = isGcm ? plain : plain.subarray(0, -(plain.at(-1) as number))
      if (!isGcm && !paddingOf(bare).equals(plain.subarray(bare.length))) throw new RangeError()
      return bare
    } catch {
      throw new UnreadableError(
        'it cannot be decrypted. Compare key, algorithm and version with its EncryptInterceptor',
      )
    }
  }

  return {
    send(data) {
      const nonce = random.bytes(nonceBytes)
      const plain = hasTimestamp ? new ByteWriter().long(data.sentAtMs).bytes(data.message).done() : data.message
      // Java also pads in the modes in which Node does not.
      const cipher = createCipheriv(algorithm, key, nonce).setAutoPadding(false) as CipherGCM
      const sealed = cipher.update(plain)
      const rest = isGcm ? [cipher.final(), cipher.getAuthTag()] : [cipher.update(paddingOf(plain)), cipher.final()]
      return { ...data, message: Buffer.concat([nonce, sealed, ...rest]) }
    },
    receive(data) {
      const nonce = data.message.subarray(0, nonceBytes)
      const plain = open(nonce, data.message.subarray(nonceBytes))
      if (!hasTimestamp) return { ...data, message: plain }
      const sentAtMs = Number(new ByteReader(plain).long())
      if (Math.abs(sentAtMs - clock.wall()) > REPLAY_WINDOW_MS || sentAtMs <= forgottenMs) {
        throw new UnreadableError('its time is wrong. Compare the clocks, and check the option version')
      }
      const name = nonce.toString('latin1')
      if (nonces.has(name)) return undefined
      nonces.set(name, sentAtMs)
      return { ...data, message: plain.subarray(8) }
    },
  }
}

function paddingOf({ length }: Buffer): Buffer {
  const missing = BLOCK_BYTES - (length % BLOCK_BYTES)
  return Buffer.alloc(missing, missing)
}
