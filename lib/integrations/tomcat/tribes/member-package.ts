import { Buffer } from 'node:buffer'
import type { Endpoint } from '../../../base/runtime/runtime.js'
import { ByteReader, ByteWriter, UnreadableError } from '../bytes.js'

const BEGIN = Buffer.from('TRIBES-B\x01\x00', 'latin1')
const END = Buffer.from('TRIBES-E\x01\x00', 'latin1')
const SHUTDOWN = Buffer.from('BABY-ALEX')
const ALIVE_AT = BEGIN.length + 4
const BYTES_MAX = 65_535

/** How a member of Tribes describes itself: as its heartbeat, and in each of its messages. */
export interface TribesMember extends Endpoint {
  /** How long it has been running. */
  readonly aliveMs: number
  /** 16 bytes in hex. */
  readonly uniqueId: string
  /** Bytes, as Latin-1 text. */
  readonly domain: string
  readonly payload: string
  /** Whether this is its goodbye. */
  readonly isLeaving: boolean
}

/** Whether a datagram claims to be a heartbeat of Tribes. */
export function isMemberPackage(bytes: Uint8Array): boolean {
  return BEGIN.equals(bytes.subarray(0, BEGIN.length))
}

/** Encodes a member. Its host must be an IP address. */
export function encodeMember({ aliveMs, host, port, uniqueId, domain, payload, isLeaving }: TribesMember): Buffer {
  const address = addressBytes(host)
  // It has no secure port and no UDP port.
  const body = new ByteWriter().long(aliveMs).int(port).int(-1).int(-1).byte(address.length).bytes(address)
  body.sized(isLeaving ? SHUTDOWN : Buffer.alloc(0)).sized(Buffer.from(domain, 'latin1'))
  body.bytes(Buffer.from(uniqueId, 'hex')).sized(Buffer.from(payload, 'latin1'))
  return new ByteWriter().bytes(BEGIN).sized(body.done()).bytes(END).done()
}

/** Decodes a member. Throws an UnreadableError. */
export function decodeMember(bytes: Buffer): TribesMember {
  const whole = new ByteReader(bytes)
  if (bytes.length > BYTES_MAX || !BEGIN.equals(whole.bytes(BEGIN.length)))
    throw new UnreadableError('it names no member')
  const body = new ByteReader(whole.bytes())
  const aliveMs = Number(body.long())
  const port = body.int()
  if (!END.equals(whole.bytes(END.length)) || port < 1 || port > 65_535) throw new UnreadableError('it names no member')
  body.skip(8)
  return {
    aliveMs,
    port,
    host: hostIn(body.bytes(body.byte())),
    isLeaving: SHUTDOWN.equals(body.bytes()),
    domain: body.bytes().toString('latin1'),
    uniqueId: body.bytes(16).toString('hex'),
    payload: body.bytes().toString('latin1'),
  }
}

/** Decodes the sender of each message. Its package is nearly always that of the last one, apart from `aliveMs`. */
export class SenderDecoder {
  #last: { readonly bytes: Buffer; readonly member: TribesMember } | undefined

  /** Throws an UnreadableError. */
  decode(bytes: Buffer): TribesMember {
    const last = this.#last
    if (last?.bytes.length === bytes.length) {
      for (let at = ALIVE_AT; at < ALIVE_AT + 8; at++) last.bytes[at] = bytes[at] as number
      if (last.bytes.equals(bytes)) return { ...last.member, aliveMs: Number(bytes.readBigInt64BE(ALIVE_AT)) }
    }
    this.#last = { member: decodeMember(bytes), bytes: Buffer.from(bytes) }
    return this.#last.member
  }
}

/** An IP address in the spelling that {@link decodeMember} gives. */
export function normalized(host: string): string {
  return hostIn(addressBytes(host))
}

function addressBytes(host: string): Buffer {
  if (!host.includes(':')) return Buffer.from(host.split('.').map(Number))
  const halves = shortened(host.replace(/%.*/, '')).split('::')
  const [head = '', tail = ''] = halves.map(half => half.replace(/(\w+):?/g, (_, word) => word.padStart(4, '0')))
  return Buffer.from(head + tail.padStart(32 - head.length, '0'), 'hex')
}

function hostIn(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join('.')
  if (bytes.length !== 16) throw new UnreadableError('its member has no IP address')
  return shortened(bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:'))
}

/** The shortest spelling of an IPv6 address, all in hex. */
function shortened(host: string): string {
  return new URL(`tcp://[${host}]`).hostname.slice(1, -1)
}
