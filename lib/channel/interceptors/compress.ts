import { Buffer } from 'node:buffer'
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { type RulesOf, resolve, wholeNumber } from '../../base/options.js'
import type { ChannelMessage, Interceptor } from '../interceptor.js'
import type { Member, MemberId } from '../membership/member.js'
import { PACKED } from '../transport/traffic.js'

/** Asks a member whether it unpacks messages up to a size. A member without this interceptor has no such topic. */
const REQUEST_TOPIC = '~compress'
const TOPIC_BYTES_MAX = 128

/** Options of {@link compress}. */
export interface CompressOptions {
  /** Smaller messages are sent as they are. Default 1,024. */
  readonly minBytes?: number
  /** Larger messages are sent as they are, because the process does nothing else meanwhile. No more is unpacked. Default 1 MiB. */
  readonly maxBytes?: number
  /** Of zlib: 1 is the fastest, 9 the smallest. Default 1. */
  readonly level?: number
}

const RULES: RulesOf<Required<CompressOptions>> = {
  minBytes: wholeNumber(1_024, 1, 2 ** 30),
  maxBytes: wholeNumber(2 ** 20, 1, 2 ** 30),
  level: wholeNumber(1, 1, 9),
}

/**
 * Compresses messages to the members that have this interceptor, too (Tribes: GzipInterceptor). Put it last, and make one for each
 * channel. The size of a compressed message says something about its content, even if it is encrypted.
 *
 * @throws {InvalidOptionError} which option, what is allowed, what came
 */
export function compress(options: CompressOptions = {}): Interceptor {
  const { minBytes, maxBytes, level } = resolve(RULES, options)
  /** False while the response is missing. */
  const unpacks = new Map<MemberId, boolean>()

  function ask(member: Member, next: (message: ChannelMessage) => void): void {
    unpacks.set(member.id, false)
    next({
      topic: REQUEST_TOPIC,
      payload: Buffer.from(String(maxBytes)),
      to: [member],
      ack: 'applied',
      settled({ id }, outcome) {
        if (outcome === 'applied') unpacks.set(id, true)
        else if (outcome === 'disappeared' || outcome === 'queue-full') unpacks.delete(id)
      },
    })
  }

  return {
    name: 'compress',
    send(message, next) {
      const { payload, to } = message
      for (const member of to) if (!unpacks.has(member.id)) ask(member, next)
      if (payload.length < minBytes || payload.length > maxBytes) return next(message)
      const topic = PACKED + message.topic
      const able = Buffer.byteLength(topic) > TOPIC_BYTES_MAX ? [] : to.filter(({ id }) => unpacks.get(id))
      const packed = able.length === 0 ? payload : deflateRawSync(payload, { level })
      if (packed.length >= payload.length) return next(message)
      // The result of zlib is a part of a much larger buffer.
      next({ ...message, topic, payload: Buffer.from(packed), to: able })
      if (able.length < to.length) next({ ...message, to: to.filter(member => !able.includes(member)) })
    },
    receive(message, from, next) {
      const { topic, payload } = message
      if (topic === REQUEST_TOPIC)
        return Number(Buffer.from(payload.subarray(0, 16)).toString()) <= maxBytes ? 'applied' : 'rejected'
      if (!topic.startsWith(PACKED)) return next(message, from)
      const plain = unpacked(payload, maxBytes)
      return plain === undefined ? 'rejected' : next({ topic: topic.slice(PACKED.length), payload: plain }, from)
    },
    memberDisappeared(member, reason, next) {
      unpacks.delete(member.id)
      next(member, reason)
    },
  }
}

function unpacked(payload: Uint8Array, maxOutputLength: number): Buffer | undefined {
  try {
    return inflateRawSync(payload, { maxOutputLength })
  } catch {
    return undefined
  }
}
