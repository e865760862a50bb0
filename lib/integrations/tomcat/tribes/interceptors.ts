import { Buffer } from 'node:buffer'
import { gunzipSync, gzipSync } from 'node:zlib'
import { LRUCache } from 'lru-cache'
import { ByteReader, UnreadableError } from '../bytes.js'
import { type ChannelData, OPTION } from './frames.js'

const UNFINISHED_MAX = 256
/** The memory of a fragment besides its bytes. */
const FRAGMENT_OVERHEAD = 200

/** One of Tomcat's interceptors that change the bytes of a message. */
export interface TribesInterceptor {
  send(data: ChannelData): ChannelData
  /** Undefined: the message is not complete yet, or is a repeat. Throws an UnreadableError. */
  receive(data: ChannelData): ChannelData | undefined
}

/** Whether bytes begin as gzip does. */
export function isGzipped(bytes: Buffer): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b && bytes[2] === 8
}

/** GzipInterceptor. Tomcat 8.5 packs every message and sets no option bit, so we pack all and look at the bytes. */
export function gzip(maxBytes: () => number): TribesInterceptor {
  return {
    send: data => ({ ...data, options: data.options | OPTION.gzip, message: gzipSync(data.message, { level: 1 }) }),
    receive(data) {
      if (!isGzipped(data.message)) return data
      try {
        return { ...data, message: gunzipSync(data.message, { maxOutputLength: maxBytes() }) }
      } catch {
        throw new UnreadableError('it cannot be unpacked within maxMessageBytes')
      }
    },
  }
}

/** FragmentationInterceptor. Tomcat takes a whole message of any size, so we never split one. */
export function fragmentation(maxBytes: number): TribesInterceptor {
  const unfinished = new LRUCache<string, { pieces: Map<number, Buffer>; size: number }>({
    max: UNFINISHED_MAX,
    maxSize: maxBytes,
    sizeCalculation: ({ size }) => size,
  })
  return {
    send: data => ({ ...data, message: Buffer.concat([data.message, Buffer.of(0)]) }),
    receive(data) {
      const { message } = data
      if (message.at(-1) === 0) return { ...data, message: message.subarray(0, -1) }
      const trailer = new ByteReader(message.subarray(-9))
      const [index, count] = [trailer.int(), trailer.int()]
      if (trailer.byte() !== 1 || index < 0 || index >= count) throw new UnreadableError('it is no fragment')
      const key = data.id.toString('hex', 0, 16) + count
      const { pieces = new Map<number, Buffer>(), size = 0 } = unfinished.get(key) ?? {}
      unfinished.delete(key)
      pieces.set(index, Buffer.from(message.subarray(0, -9)))
      const total = size + message.length + FRAGMENT_OVERHEAD
      if (total > maxBytes) throw new UnreadableError('its fragments exceed maxMessageBytes')
      if (pieces.size < count) return void unfinished.set(key, { pieces, size: total })
      return { ...data, message: Buffer.concat(Array.from({ length: count }, (_, at) => pieces.get(at) as Buffer)) }
    },
  }
}
