import { Buffer } from 'node:buffer'
import { fromPayload, toPayload } from './payload.js'

/** A larger value gets no JSON copy, so that both together stay below the largest message. */
const COPIED_BYTES_MAX = 4 * 2 ** 20
/** Socket.IO's `PacketType.ACK`. */
const ACK = 3

/** The option `parser` of a Socket.IO server. */
export interface Parser {
  readonly Encoder: new () => { encode(packet: object): unknown[] }
  readonly Decoder: new () => {
    on(event: 'decoded', listener: (packet: object) => void): unknown
    add(frame: unknown): void
    destroy(): void
  }
}

/** A value as it travels between servers. `frames` is only there with a custom parser. */
export type Packed<T> = [value: T, frames?: unknown[]]

/**
 * Lets values travel as a custom parser encodes them, because it can have more types than JSON. A JSON copy goes along, for a parser
 * that cannot read its own output.
 */
export class CustomParser {
  readonly #parser: Parser
  readonly #namespace: string

  constructor(parser: Parser, namespace: string) {
    this.#parser = parser
    this.#namespace = namespace
  }

  pack(packet: object): Packed<object | null> {
    return this.#packed(packet, packet)
  }

  unpack(...[packet, frames]: Packed<object>): object {
    return this.#decode(frames) ?? packet
  }

  /** For the acknowledgement of a client. */
  packResponse(response: unknown): Packed<unknown> {
    return this.#packed(response, { type: ACK, id: 0, data: [response] })
  }

  unpackResponse(...[response, frames]: Packed<unknown>): unknown {
    const { data } = (this.#decode(frames) ?? {}) as { data?: unknown }
    return Array.isArray(data) ? data[0] : response
  }

  #packed<T>(value: T, packet: object): Packed<T | null> {
    const frames = new this.#parser.Encoder().encode({ ...packet, nsp: this.#namespace })
    const bytes = frames.reduce<number>((sum, frame) => sum + Buffer.byteLength(frame as string), 0)
    try {
      return [bytes > COPIED_BYTES_MAX ? null : (fromPayload(toPayload([value]))[0] as T), frames]
    } catch {
      // JSON has no BigInt and no cycles.
      return [null, frames]
    }
  }

  #decode(frames: unknown[] | undefined): object | undefined {
    if (frames === undefined) return undefined
    const decoder = new this.#parser.Decoder()
    let packet: object | undefined
    decoder.on('decoded', decoded => (packet = decoded))
    try {
      for (const frame of frames) decoder.add(frame)
    } catch {
      // The JSON copy is used.
    }
    decoder.destroy()
    return packet
  }
}
