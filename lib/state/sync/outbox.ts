import type { Buffer } from 'node:buffer'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import { copiesOfClient } from '../../channel/receipt-rules.js'
import type { SendReceipt } from '../../channel/topic.js'
import { BatchedRun } from '../../channel/transport/batched-run.js'
import { encodeTableMessage } from '../table/messages.js'
import type { RowWriter } from '../table/row-format.js'
import type { Link } from './link.js'
import type { Peers } from './peers.js'

/** How long writes are collected if nobody needs them at once. */
export const COLLECT_MS = 20
/** So many bytes are sent without waiting for more, so that they usually fit into one frame. */
const BATCH_BYTES = 48_000

/** What the receipt of a write waits for. */
export interface Acknowledgement {
  readonly ack: 'received' | 'applied'
  readonly copies: number | 'all'
  readonly timeoutMs: number
}

interface OutboxDeps {
  readonly clock: Clock
  readonly link: Link
  readonly peers: Peers
  readonly log: RowWriter
  /** Returns false if the rows should be on disk, and are not. */
  journal(rows: Buffer, isUrgent: boolean): boolean
  /** Called for each batch of local writes. */
  flushed(): void
}

/** Sends the log of a table. The writes of one turn of the event loop share a message, an entry in the journal, and a receipt. */
export class Outbox {
  readonly #deps: OutboxDeps
  readonly #batch: BatchedRun
  /** How much of the log a peer has got ahead of the others. */
  readonly #sentAhead = new Map<MemberId, number>()
  /** Only if a write in the log wants a receipt. */
  #expected: { readonly wanted: Acknowledgement; readonly receipt: PromiseWithResolvers<SendReceipt> } | undefined
  #isUrgent = false
  #timer: Timer | undefined
  #sentAtMs = -Infinity
  /** How many messages were sent, and the number of the last one that has had a receipt. */
  #sent = 0
  #settled = 0

  constructor(deps: OutboxDeps) {
    this.#deps = deps
    this.#batch = new BatchedRun(deps.clock, () => this.flush())
  }

  /** Whether the last write has arrived or has had its receipt, which also covers the earlier ones. */
  get isSettled(): boolean {
    return this.#deps.log.length === 0 && this.#settled === this.#sent
  }

  /** Call it when another member has the same rows as this one. */
  arrived(): void {
    this.#settled = this.#sent
  }

  /** Call it before a write that wants a receipt. `isRemoval`: it may use the reserved room of a full disk. */
  expect(wanted: Acknowledgement, isRemoval: boolean): Promise<SendReceipt> {
    const known = this.#expected?.wanted ?? wanted
    if (known.ack !== wanted.ack || known.copies !== wanted.copies || known.timeoutMs !== wanted.timeoutMs) this.flush()
    this.#isUrgent ||= isRemoval
    this.#expected ??= { wanted, receipt: Promise.withResolvers() }
    return this.#expected.receipt.promise
  }

  /** Call it after a write. With 0, the log leaves as soon as the running code has returned. */
  sendWithin(delayMs: number): void {
    const { length } = this.#deps.log
    if (length >= BATCH_BYTES || this.#deps.link.isClosed) this.flush()
    else if (length === 0) return
    else if (delayMs === 0) this.#batch.ask()
    else this.#timer ??= this.#deps.clock.setTimer(delayMs, () => this.flush())
  }

  /** Whether nothing was sent for this long. */
  isQuietFor(ms: number): boolean {
    return this.#deps.clock.recent() - this.#sentAtMs >= ms
  }

  /** Call it for each message that arrives; see `BatchedRun.renew`. */
  received(): void {
    this.#batch.renew()
  }

  /** Sends the log to one peer now. The others get it later. */
  sendAhead(to: MemberId): void {
    const { log, link } = this.#deps
    const from = this.#sentAhead.get(to) ?? 0
    if (from === log.length) return
    this.#sentAhead.set(to, log.length)
    link.tell(to, { kind: 'writes', rows: log.since(from) })
  }

  flush(): void {
    const { clock, link, peers, log, journal } = this.#deps
    this.#timer?.cancel()
    this.#timer = undefined
    if (log.length === 0) return
    const expected = this.#expected
    const rows = log.since(0)
    const isJournaled = link.isClosed || journal(rows, this.#isUrgent)
    const isForAll = expected !== undefined || this.#sentAhead.size === 0
    if (!isForAll) for (const { member } of peers.all()) this.sendAhead(member.id)
    const bytes = isForAll ? encodeTableMessage({ kind: 'writes', rows }) : undefined
    log.clear()
    this.#sentAhead.clear()
    this.#expected = undefined
    this.#isUrgent = false
    this.#sentAtMs = clock.recent()
    const number = ++this.#sent
    this.#deps.flushed()
    if (bytes === undefined) return
    const to = peers.receivers
    if (expected === undefined) return link.send(bytes, { to })
    const { ack, timeoutMs, copies: wanted } = expected.wanted
    const isClient = link.topic.local.isClient === true
    const copies = isClient ? copiesOfClient(wanted, to?.length ?? peers.members.size) : wanted
    link.send(bytes, { to, ack, copies, timeoutMs }, receipt => {
      this.#settled = Math.max(this.#settled, number)
      // A restart could undo a write that is in no journal.
      expected.receipt.resolve(isJournaled ? receipt : { ...receipt, outcome: 'unknown' })
    })
  }
}
