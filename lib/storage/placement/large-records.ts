import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import type { MemberId } from '../../channel/membership/member.js'
import type { RpcChannel } from '../../channel/rpc/rpc-channel.js'
import { MESSAGE_BYTES_MAX, PART_BYTES } from '../../replication/messages/fragments.js'

/** Room in a frame for what surrounds the bytes of a response. */
const ENVELOPE_BYTES = 256
/** Bytes of all records that wait to be fetched. Above it, the oldest are dropped, and their loads begin again. */
const OFFERED_BYTES_MAX = 2 * MESSAGE_BYTES_MAX

/** Stands for a record that does not fit into one response. */
export interface Offer {
  readonly kind: 'large'
  readonly ticket: number
  readonly length: number
}

/** A request for the bytes of an offer, from `offset` on. */
interface SliceRequest {
  readonly kind: 'slice'
  readonly ticket: number
  readonly offset: number
}

/** Whether a value that came from the network is such a request. */
export function isSliceRequest(value: unknown): value is SliceRequest {
  const { kind, ticket, offset } = (value ?? {}) as Partial<SliceRequest>
  return kind === 'slice' && Number.isInteger(ticket) && Number.isInteger(offset)
}

/** Carries a record that is larger than a frame from its owner to the member that loads it, slice by slice. */
export class LargeRecords {
  readonly #rpc: Pick<RpcChannel, 'request'>
  readonly #sliceBytes: number
  readonly #offered = new LRUCache<number, Uint8Array>({
    maxSize: OFFERED_BYTES_MAX,
    sizeCalculation: ({ length }) => length,
  })
  #tickets = 0

  constructor(rpc: Pick<RpcChannel, 'request'>, payloadBytesMax: number = PART_BYTES) {
    this.#rpc = rpc
    this.#sliceBytes = payloadBytesMax - ENVELOPE_BYTES
  }

  /** Undefined if the bytes fit into one response. */
  offer(bytes: Uint8Array): Offer | undefined {
    if (bytes.length <= this.#sliceBytes) return undefined
    this.#offered.set(++this.#tickets, bytes)
    return { kind: 'large', ticket: this.#tickets, length: bytes.length }
  }

  slice({ ticket, offset }: SliceRequest): Uint8Array | undefined {
    const bytes = this.#offered.get(ticket)
    const end = offset + this.#sliceBytes
    if (bytes !== undefined && end >= bytes.length) this.#offered.delete(ticket)
    return bytes?.subarray(offset, end)
  }

  /** Undefined if a slice does not come in the time that is left. */
  async fetch({ ticket, length }: Offer, owner: MemberId, leftMs: () => number): Promise<Uint8Array | undefined> {
    if (length > MESSAGE_BYTES_MAX) return undefined
    const slices: Uint8Array[] = []
    for (let offset = 0; offset < length;) {
      const request: SliceRequest = { kind: 'slice', ticket, offset }
      const { replies } = await this.#rpc.request(request, { to: [owner], timeoutMs: Math.max(1, leftMs()) })
      const slice = replies[0]?.value
      if (!(slice instanceof Uint8Array) || slice.length === 0 || leftMs() <= 0) return undefined
      slices.push(slice)
      offset += slice.length
    }
    return Buffer.concat(slices)
  }
}
