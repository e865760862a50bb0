import { Buffer } from 'node:buffer'
import type { Endpoint, Stream, StreamEnd, StreamHandlers, Timer } from '../base/runtime/runtime.js'
import { type SimLink, streamDelayMs } from './sim-link.js'
import type { SimProcess } from './sim-process.js'
import type { SimRandom } from './sim-random.js'
import type { Simulator } from './simulator.js'

type Content =
  { readonly kind: 'data'; readonly bytes: Uint8Array } | { readonly kind: 'fin' } | { readonly kind: 'reset' }

/** Lent memory is filled with this byte after the call. */
const LENT = 0xdb
/** The first wait of a system before it sends again; each further one is twice as long. */
const RETRANSMIT_MS = 200

/** A numbered piece of one direction. */
interface Segment {
  readonly number: number
  readonly content: Content
}

/**
 * One end of a stream, and the direction away from it: bytes in the queue, on the way, stalled at a cut link, or
 * waiting to be read by the peer. Everything stays in order.
 */
export class SimStream implements Stream {
  readonly remote: Endpoint
  readonly process: SimProcess
  readonly localAddress: string
  readonly #context: StreamContext
  peer: SimStream | undefined
  #link: SimLink | undefined
  #handlers: StreamHandlers | undefined
  #state: 'connecting' | 'open' | 'ending' | 'closed' = 'connecting'
  #paused = false
  #wantsDrain = false
  // Application to system.
  #queue: Uint8Array[] = []
  #queuedBytes = 0
  // System to peer.
  #unackedBytes = 0
  #lastArrivalMs = 0
  #underWay: Segment[] | undefined
  #stalled: Segment[] = []
  #nextNumber = 0
  // Segments that arrive early wait at the peer's system for the ones before them.
  #nextArrival = 0
  readonly #early = new Map<number, Content>()
  #ackStalledBytes = 0
  /** When a cut link first held something back. */
  #stalledAtMs: number | undefined
  /** Something on the way forgot this stream: nothing passes any more, whatever the link does. */
  #forgotten = false
  #finSent = false
  #stallTimer: Timer | undefined
  // Peer to here.
  #inbox: Uint8Array[] = []
  #inboxEnd: 'end' | 'reset' | undefined
  #readPending = false
  readonly #die = (): void => this.die()

  constructor(context: StreamContext, process: SimProcess, localAddress: string, remote: Endpoint) {
    this.#context = context
    this.process = process
    this.localAddress = localAddress
    this.remote = remote
    process.atDeath(this.#die)
  }

  get bufferedBytes(): number {
    return this.#queuedBytes
  }

  get closed(): boolean {
    return this.#state === 'closed'
  }

  /** Gives an accepted or connected end its owner. */
  attach(handlers: StreamHandlers): void {
    this.#handlers = handlers
    this.#signalRead()
  }

  opened(): void {
    if (this.#state !== 'connecting' && this.#state !== 'ending') return
    if (this.#state === 'connecting') this.#state = 'open'
    this.process.enter(() => {
      if (this.#state === 'closed') return
      this.#handlers?.opened?.()
      this.#pump()
    })
  }

  write(bytes: Uint8Array): boolean {
    if (this.#state === 'closed' || this.#state === 'ending') return false
    if (bytes.length > 0) {
      this.process.core?.handled(bytes.length)
      this.#queue.push(bytes)
      this.#queuedBytes += bytes.length
      this.#pump()
    }
    if (this.#queuedBytes < this.#context.limits.highWaterBytes) return true
    this.#wantsDrain = true
    return false
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    return this.write(Buffer.concat(pieces))
  }

  end(): void {
    if (this.#state === 'closed' || this.#state === 'ending') return
    this.#state = 'ending'
    this.#pump()
  }

  destroy(): void {
    if (this.#state === 'closed') return
    this.#sendToPeer(this.#inbox.length > 0 ? { kind: 'reset' } : { kind: 'fin' })
    this.#close('local', true)
  }

  reset(): void {
    if (this.#state === 'closed') return
    this.#stalled = []
    this.#finSent = true
    this.#refuse()
    this.#close('local', true)
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    this.#signalRead()
  }

  /** The stream never opened, or broke. */
  break(end: StreamEnd): void {
    if (this.#state !== 'closed') this.#close(end, true)
  }

  /** The process was killed: the system resets or ends the stream. */
  die(): void {
    if (this.#state === 'closed') return
    if (!this.#context.isDark(this.localAddress)) this.#lastWords()
    // What the system has not sent yet is lost with its machine.
    else this.#stalled = []
    this.#state = 'closed'
    // The other end may outlive this one, and must not keep the dead process in memory.
    this.#handlers = undefined
    this.#forget()
  }

  #lastWords(): void {
    const orderly = this.#inbox.length === 0 && this.#context.random.chance(0.5)
    this.#sendToPeer(orderly ? { kind: 'fin' } : { kind: 'reset' })
  }

  /** A firewall or NAT on the way drops all further packets of this stream, in silence. */
  forgetOnTheWay(): void {
    this.#forgotten = true
  }

  /** The link works again. The system does not know, so it sends the stalled segments at its next retransmission. */
  restored(): void {
    if (this.#stalledAtMs === undefined || this.#isCut()) return
    const { sim } = this.#context
    const sinceMs = sim.now - this.#stalledAtMs
    let nextMs = RETRANSMIT_MS
    for (let waitMs = RETRANSMIT_MS; nextMs < sinceMs; nextMs += waitMs) waitMs *= 2
    sim.schedule(nextMs - sinceMs, 'retransmit', this.remote.host, () => this.#retransmit())
  }

  #retransmit(): void {
    if (this.#isCut()) return
    this.#stalledAtMs = undefined
    const stalled = this.#stalled.sort((a, b) => a.number - b.number)
    this.#stalled = []
    for (const segment of stalled) this.#transmit(segment)
    const peer = this.peer
    if (this.#ackStalledBytes > 0 && peer !== undefined) {
      peer.#acknowledged(this.#ackStalledBytes)
      this.#ackStalledBytes = 0
    }
    if (this.#stallTimer !== undefined && this.#unackedBytes === 0) this.#stopStallTimer()
  }

  #isCut(): boolean {
    return this.#forgotten || this.#linkOut().cut
  }

  #linkOut(): SimLink {
    this.#link ??= this.#context.link(this.localAddress, this.remote.host)
    return this.#link
  }

  #pump(): void {
    if (this.peer === undefined || (this.#state !== 'open' && this.#state !== 'ending')) return
    const { windowBytes } = this.#context.limits
    while (this.#queue.length > 0 && this.#unackedBytes < windowBytes) {
      const first = this.#queue[0] as Uint8Array
      const room = windowBytes - this.#unackedBytes
      // A real system copies too: the caller may change bytes that the system has taken, but not the others.
      const bytes = Buffer.from(first.length <= room ? first : first.subarray(0, room))
      if (bytes.length === first.length) this.#queue.shift()
      else this.#queue[0] = first.subarray(room)
      this.#queuedBytes -= bytes.length
      this.#unackedBytes += bytes.length
      this.#transmit(this.#numbered({ kind: 'data', bytes }))
    }
    if (this.#wantsDrain && this.#queuedBytes === 0) {
      this.#wantsDrain = false
      this.#later('drain', () => this.#handlers?.drain?.())
    }
    if (this.#state === 'ending' && this.#queue.length === 0 && !this.#finSent) {
      this.#finSent = true
      this.#transmit(this.#numbered({ kind: 'fin' }))
    }
  }

  #numbered(content: Content): Segment {
    return { number: this.#nextNumber++, content }
  }

  #sendToPeer(content: Content): void {
    if (this.#finSent && content.kind === 'fin') return
    this.#finSent = true
    if (this.peer === undefined) return
    if (content.kind === 'reset' && this.#isCut()) return
    this.#transmit(this.#numbered(content))
  }

  #transmit(segment: Segment): void {
    const { sim, random } = this.#context
    const link = this.#linkOut()
    if (this.#isCut()) return this.#stall(segment)
    const arrivalMs = Math.max(this.#lastArrivalMs, sim.now + streamDelayMs(link, random))
    if (arrivalMs === this.#lastArrivalMs && this.#underWay !== undefined) {
      this.#underWay.push(segment)
      return
    }
    this.#lastArrivalMs = arrivalMs
    const batch: Segment[] = [segment]
    this.#underWay = batch
    sim.schedule(arrivalMs - sim.now, 'stream', this.remote.host, () => {
      if (this.#underWay === batch) this.#underWay = undefined
      for (const arrived of batch) this.#arrive(arrived)
      const peer = this.peer
      if (peer !== undefined) peer.#signalRead()
    })
  }

  #stall(segment: Segment): void {
    if (this.#context.isDark(this.localAddress)) return
    this.#stalled.push(segment)
    this.#stalledAtMs ??= this.#context.sim.now
    this.#startStallTimer()
  }

  #startStallTimer(): void {
    this.#stallTimer ??= this.#context.sim.schedule(
      this.#context.limits.stallTimeoutMs,
      'stall',
      this.remote.host,
      () => {
        this.#stallTimer = undefined
        this.break('timeout')
        this.#forget()
      },
    )
  }

  #stopStallTimer(): void {
    this.#stallTimer?.cancel()
    this.#stallTimer = undefined
  }

  #arrive(segment: Segment): void {
    if (this.#isCut() || this.#context.isDark(this.remote.host)) return this.#stall(segment)
    this.#early.set(segment.number, segment.content)
    for (;;) {
      const content = this.#early.get(this.#nextArrival)
      if (content === undefined) return
      this.#early.delete(this.#nextArrival++)
      this.#take(content)
    }
  }

  #take(content: Content): void {
    const peer = this.peer
    if (peer === undefined) return
    if (peer.#state === 'closed') {
      if (content.kind === 'data') peer.#refuse()
      return
    }
    if (content.kind === 'data') {
      const { random, limits } = this.#context
      const { bytes } = content
      if (bytes.length > 1 && random.chance(limits.splitting)) {
        const at = random.between(1, bytes.length - 1)
        peer.#inbox.push(bytes.subarray(0, at), bytes.subarray(at))
      } else peer.#inbox.push(bytes)
      if (peer.#isCut()) this.#startStallTimer()
    } else if (content.kind === 'fin') peer.#inboxEnd ??= 'end'
    else {
      peer.#inboxEnd = 'reset'
      peer.#inbox = []
    }
  }

  /** Bytes came for a closed end: its system responds with a reset. */
  #refuse(): void {
    const peer = this.peer
    if (peer === undefined || peer.#state === 'closed' || this.#isCut()) return
    const { sim, random } = this.#context
    sim.schedule(this.#linkOut().delayMs(random), 'reset', this.remote.host, () => {
      if (peer.#state === 'closed' || this.#isCut()) return
      peer.#inboxEnd = 'reset'
      peer.#inbox = []
      peer.#signalRead()
    })
  }

  #signalRead(): void {
    if (this.#readPending || this.#handlers === undefined) return
    if (this.#inbox.length === 0 && this.#inboxEnd === undefined) return
    this.#readPending = true
    this.process.enter(() => {
      this.#readPending = false
      this.#read()
    })
  }

  #read(): void {
    const { random, limits } = this.#context
    while (this.#inbox.length > 0 && !this.#paused && this.#state !== 'closed') {
      let bytes = this.#inbox.shift() as Uint8Array
      if (this.#inbox.length > 0 && (limits.splitting === 0 || random.chance(0.5))) {
        bytes = Buffer.concat([bytes, ...this.#inbox])
        this.#inbox = []
      }
      this.#acknowledge(bytes.length)
      this.process.core?.handled(bytes.length)
      this.#hand(bytes)
    }
    if (this.#state === 'closed' || this.#inboxEnd === undefined) return
    if (this.#inboxEnd === 'reset') return this.#close('reset', false)
    if (this.#inbox.length > 0) return
    this.#queue = []
    this.#queuedBytes = 0
    this.#sendToPeer({ kind: 'fin' })
    this.#close('end', false)
  }

  /** Overwrites lent memory after the call, so that a reader that wrongly keeps it gets wrong bytes. */
  #hand(bytes: Uint8Array): void {
    const handlers = this.#handlers
    if (handlers?.borrows !== true) return handlers?.data(bytes)
    const lent = Buffer.from(bytes)
    handlers.data(lent)
    lent.fill(LENT)
  }

  #acknowledge(bytes: number): void {
    const peer = this.peer
    if (peer === undefined) return
    if (!this.#isCut()) return peer.#acknowledged(bytes)
    this.#ackStalledBytes += bytes
    this.#stalledAtMs ??= this.#context.sim.now
  }

  #acknowledged(bytes: number): void {
    this.#unackedBytes -= bytes
    if (this.#unackedBytes === 0 && this.#stalled.length === 0) this.#stopStallTimer()
    if (this.#state !== 'closed') this.#pump()
  }

  #close(end: StreamEnd, later: boolean): void {
    this.#state = 'closed'
    this.process.cancelAtDeath(this.#die)
    this.#queue = []
    this.#queuedBytes = 0
    this.#inbox = []
    const handlers = this.#handlers
    this.#handlers = undefined
    const emit = (): void => handlers?.closed(end)
    if (later) this.#context.sim.schedule(0, 'closed', this.process.host.name, () => this.process.enter(emit))
    else emit()
    this.#forget()
  }

  #forget(): void {
    if (this.#stalled.length > 0) return
    this.#stopStallTimer()
    this.#context.forget(this)
  }

  #later(kind: string, run: () => void): void {
    this.#context.sim.schedule(0, kind, this.process.host.name, () =>
      this.process.enter(() => {
        if (this.#state !== 'closed') run()
      }),
    )
  }
}

/** Sizes and times of the simulated system's streams. */
export interface StreamLimits {
  /** `write` says `false` from here on. */
  readonly highWaterBytes: number
  /** Bytes the system takes before the reader has read them. */
  readonly windowBytes: number
  /** If the peer acknowledges no bytes for this long, the stream ends with `timeout`. */
  readonly stallTimeoutMs: number
  /** Probability that a piece arrives in two. 0: each read also takes everything that has arrived. */
  readonly splitting: number
}

/** The parts of the network that both ends of a stream use. */
export interface StreamContext {
  readonly sim: Simulator
  readonly random: SimRandom
  readonly limits: StreamLimits
  link(from: string, to: string): SimLink
  isDark(address: string): boolean
  forget(end: SimStream): void
}
