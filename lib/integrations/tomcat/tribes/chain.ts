import { Buffer } from 'node:buffer'
import type { Runtime } from '../../../base/runtime/runtime.js'
import { UnreadableError } from '../bytes.js'
import { MAGIC } from '../java/tree.js'
import { type Encryption, encrypt } from './encrypt.js'
import { type ChannelData, OPTION } from './frames.js'
import { fragmentation, gzip, isGzipped, type TribesInterceptor } from './interceptors.js'

/** What a StaticMembershipInterceptor sends when its member starts and stops. */
export const NOTICE: Readonly<Record<'start' | 'stop', Buffer>> = {
  start: Buffer.from('Local StaticMember Notification Data'),
  stop: Buffer.from('Local StaticMember Shutdown Data'),
}
/** The messages of TcpFailureDetector and TcpPingInterceptor have 64 bytes, and begin with these. */
const PROBE = Buffer.from('4fa7734879', 'hex')

/** An interceptor that matters on the wire. */
export type ChainLink = 'gzip' | 'fragmentation' | 'staticMembership' | Encryption

/** The interceptors of the Tomcats, in the order of their server.xml. */
export class Chain {
  readonly #all: TribesInterceptor[] = []
  /** A notice only passes the interceptors below the one that sends it. */
  readonly #noticesFrom: number = Infinity

  /** `maxBytes`: the size of the largest message that is accepted now. Its first result is the highest. */
  constructor(links: readonly ChainLink[], { clock, random }: Runtime, maxBytes: () => number) {
    for (const link of links) {
      if (link === 'staticMembership') this.#noticesFrom = this.#all.length
      else if (link === 'gzip') this.#all.push(gzip(maxBytes))
      else this.#all.push(link === 'fragmentation' ? fragmentation(maxBytes()) : encrypt(link, clock, random))
    }
  }

  send(data: ChannelData): ChannelData {
    const isNotice = data.message === NOTICE.start || data.message === NOTICE.stop
    return this.#all.slice(isNotice ? this.#noticesFrom : 0).reduce((sent, one) => one.send(sent), data)
  }

  /** Returns a Java stream or a notice. Undefined: there is nothing to act on. Throws an UnreadableError. */
  receive(data: ChannelData, level: number = this.#all.length): Buffer | keyof typeof NOTICE | undefined {
    const { message, options } = data
    if (message.length === 64 && PROBE.equals(message.subarray(0, PROBE.length))) return undefined
    if (NOTICE.start.equals(message)) return 'start'
    if (NOTICE.stop.equals(message)) return 'stop'
    if (level > 0) {
      const next = this.#all[level - 1]?.receive(data)
      return next && this.receive(next, level - 1)
    }
    if ((options & OPTION.bytes) !== 0) return undefined
    if (message.length >= 4 && message.readInt32BE() === MAGIC) return message
    throw new UnreadableError(
      isGzipped(message)
        ? 'it is packed, but the option interceptors has no gzip'
        : 'it is no Java stream. Compare the options interceptors and version with its server.xml',
    )
  }
}
