import { InvalidOptionError, SessionUnavailableError } from '../../base/errors.js'
import { processWide } from '../../base/library-copies.js'
import { SendError } from '../../channel/send-error.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { WriteOptions } from '../../replication/model/record-store.js'
import type { StoredReceipt } from '../../replication/stored-writes.js'
import type { AckLatency } from './ack-latency.js'
import { type CommitOptions, checkOverride, type DeltaManagerOptions } from './delta-manager-options.js'
import { temporary } from './temporary.js'

/** How writes are acknowledged by default. */
export type ReceiptOptions = Pick<Required<DeltaManagerOptions>, 'ack' | 'copies' | 'ackTimeoutMs' | 'onShortfall'>

/** Promises that were already resolved when they were created. There are few, because they are shared. */
const atOnce = processWide('resolvedReceipts', () => new WeakSet<Promise<unknown>>())

/** Whether the promise was already resolved when it was created, so that the caller need not wait for it. */
export function isAtOnce(receipt: Promise<unknown>): boolean {
  return atOnce.has(receipt)
}

/**
 * Refuses to wait for more copies than a session has. `copiesMax`: how many members own it besides the primary. Undefined:
 * all do. Throws an InvalidOptionError.
 */
export function checkCopies(copies: number | 'all' | undefined, copiesMax: number | undefined): void {
  if (copiesMax === undefined || typeof copies !== 'number' || copies <= copiesMax) return
  throw new InvalidOptionError('copies', `at most sessions.backupCopies (${copiesMax})`, copies)
}

/** What receipts need to know about the backend. */
interface ReceiptDeps {
  /** How many members own a session besides the primary. Undefined: all do. */
  readonly copiesMax?: number | undefined
  /** Undefined: the members persist nothing. */
  readonly stored?: StoredReceipt | undefined
  /** Whether a write that is short of copies counts as lost. Default: false. */
  readonly needsCopies?: boolean
  readonly latency?: AckLatency | undefined
}

/**
 * Creates the promises that tell how many members acknowledged a write. `fellShort` gets what was written, and whether
 * no member has it.
 */
export class Receipts<Subject> {
  readonly options: ReceiptOptions
  readonly #fellShort: (receipt: SendReceipt, subject: Subject, isLost: boolean) => void
  readonly #deps: ReceiptDeps
  /** The receipt and promise of writes that no other member acknowledges. They all share it. */
  #alone: { readonly receipt: SendReceipt; readonly promise: Promise<SendReceipt> } | undefined

  constructor(
    options: ReceiptOptions,
    fellShort: (receipt: SendReceipt, subject: Subject, isLost: boolean) => void,
    deps: ReceiptDeps = {},
  ) {
    this.options = options
    this.#fellShort = fellShort
    this.#deps = deps
    checkAck(options.ack, deps, 'sessions.')
  }

  get latency(): AckLatency | undefined {
    return this.#deps.latency
  }

  /** Returns the options for a write, which also receive its receipt. Throws an InvalidOptionError. */
  of(subject: Subject, options: CommitOptions): PendingReceipt<Subject> {
    checkOverride('ack', options.ack)
    checkOverride('copies', options.copies)
    checkAck(options.ack, this.#deps)
    checkCopies(options.copies, this.#deps.copiesMax)
    checkOverride('ackTimeoutMs', options.ackTimeoutMs)
    return new PendingReceipt(this, subject, options)
  }

  /** Waits until the write is on disk. Undefined if that is not wanted. */
  stored(
    receipt: SendReceipt,
    ack: CommitOptions['ack'],
    { copies, timeoutMs }: PendingReceipt<Subject>,
  ): Promise<SendReceipt> | undefined {
    return ack === 'stored' ? this.#deps.stored?.(receipt, copies, timeoutMs) : undefined
  }

  /** Called by {@link PendingReceipt} when the receipt is complete. */
  settled(receipt: SendReceipt, subject: Subject, isLost: boolean): void {
    if (receipt.outcome !== 'met') this.#fellShort(receipt, subject, isLost)
  }

  isLostWith({ outcome }: SendReceipt): boolean {
    return outcome !== 'met' && this.#deps.needsCopies === true
  }

  isGood({ outcome }: SendReceipt): boolean {
    return outcome === 'met' || this.options.onShortfall === 'report'
  }

  /** Returns a promise that many writes can share. Undefined if the receipt names other members. */
  shared(receipt: SendReceipt): Promise<SendReceipt> | undefined {
    if (!isOfNobody(receipt) || !this.isGood(receipt)) return undefined
    const { outcome, wanted } = this.#alone?.receipt ?? {}
    if (this.#alone === undefined || outcome !== receipt.outcome || wanted !== receipt.wanted) {
      this.#alone = { receipt, promise: Promise.resolve(Object.freeze(receipt)) }
      atOnce.add(this.#alone.promise)
    }
    return this.#alone.promise
  }
}

/** How a write is acknowledged, and the promise for its receipt. */
export class PendingReceipt<Subject> implements Required<WriteOptions> {
  readonly ack: Required<WriteOptions>['ack']
  readonly copies: number | 'all'
  readonly timeoutMs: number
  readonly hasOwnTimeout: boolean
  readonly settled: (receipt: SendReceipt, isLost?: boolean) => void
  readonly #receipts: Receipts<Subject>
  #receipt: SendReceipt | undefined
  /** Whether no member has stored the write, not even this one. */
  #isLost = false
  #waiting: ((receipt: SendReceipt) => void) | undefined

  constructor(receipts: Receipts<Subject>, subject: Subject, options: CommitOptions) {
    const { ack, copies, ackTimeoutMs } = receipts.options
    this.#receipts = receipts
    const wanted = options.ack ?? ack
    this.ack = wanted === 'stored' ? 'applied' : wanted
    this.copies = options.copies ?? copies
    this.timeoutMs = options.ackTimeoutMs ?? ackTimeoutMs
    this.hasOwnTimeout = options.ackTimeoutMs !== undefined
    const settled = (receipt: SendReceipt, isLost = false): void => {
      this.#isLost = isLost
      const stored = isLost ? undefined : receipts.stored(receipt, wanted, this)
      if (stored === undefined) this.#settle(receipt, subject)
      else void stored.then(later => this.#settle(later, subject))
    }
    this.settled = settled
  }

  #settle(receipt: SendReceipt, subject: Subject): void {
    this.#isLost ||= this.#receipts.isLostWith(receipt)
    this.#receipts.settled(receipt, subject, this.#isLost)
    if (this.#waiting === undefined) this.#receipt = receipt
    else this.#waiting(receipt)
  }

  /** Returns the promise for the caller. Call it after the write, so that an error of the write is thrown. */
  promise(): Promise<SendReceipt> {
    const receipts = this.#receipts
    const known = this.#receipt
    const shared = known === undefined || this.#isLost ? undefined : receipts.shared(known)
    if (shared !== undefined) return shared
    return known?.outcome === 'met' ? Promise.resolve(known) : this.#promised(known)
  }

  /** A method of its own, because V8 allocates memory for its functions on every call. */
  #promised(known: SendReceipt | undefined): Promise<SendReceipt> {
    const receipts = this.#receipts
    const startMs = known === undefined ? receipts.latency?.start() : undefined
    const promise = new Promise<SendReceipt>((resolve, reject) => {
      const waiting = (receipt: SendReceipt): void => {
        if (startMs !== undefined) receipts.latency?.end(startMs)
        if (!this.#isLost && receipts.isGood(receipt)) return resolve(receipt)
        // A caller that ignores the promise gets the event `shortfall`. The rejection must not end the process.
        promise.catch(() => {})
        reject(this.#isLost ? new SessionUnavailableError() : temporary(new SendError(receipt.faulty)))
      }
      this.#waiting = waiting
    })
    if (known !== undefined) this.#waiting?.(known)
    return promise
  }
}

/** Refuses to wait for a disk that is not there. Throws an InvalidOptionError. */
function checkAck(ack: CommitOptions['ack'], { stored }: ReceiptDeps, path = ''): void {
  if (ack === 'stored' && stored === undefined) {
    throw new InvalidOptionError(`${path}ack`, "'none', 'received' or 'applied' without sessions.storage", ack)
  }
}

/** Whether no other member was involved. */
function isOfNobody({ received, applied, faulty }: SendReceipt): boolean {
  return received === 0 && applied === 0 && faulty.length === 0
}
