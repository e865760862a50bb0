import { Warnings } from '../../base/warnings.js'

/** A map or counters whose keys strangers may choose. */
export interface Evictable {
  /** For people, such as `counters:login`. */
  readonly name: string
  readonly bytes: number
  /** Frees some memory. Returns false if it has nothing. */
  free(): boolean
}

/** The memory that all counters and caches of a member share. The largest gives way, so a flood of one does not empty the others. */
export class MemoryBudget {
  readonly parts: Set<Evictable> = new Set()
  /** The Keyv stores that refuse new keys instead. */
  readonly kept: Set<Evictable> = new Set()
  readonly maxBytes: number
  readonly #warnings = new Warnings()

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
  }

  /** The others keep half of the budget, however far overwrites or other members have filled the stores that evict nothing. */
  get usedBytes(): number {
    return bytesOf(this.parts) + Math.min(bytesOf(this.kept), this.maxBytes / 2)
  }

  /** Above 0 if the parts use too much. */
  get excessBytes(): number {
    return this.usedBytes - this.maxBytes
  }

  /** The part that must free memory, if one must. */
  get debtor(): Evictable | undefined {
    if (this.excessBytes <= 0) return undefined
    let largest: Evictable | undefined
    for (const part of this.parts) if (part.bytes >= (largest?.bytes ?? 0)) largest = part
    return largest
  }

  /** Infinity for a plain map. A kept store gets half of what the other kept ones leave, so that none locks another out. */
  maxBytesOf(part: Evictable): number {
    if (this.kept.has(part)) return Math.max(0, Math.floor((this.maxBytes - bytesOf(this.kept) + part.bytes) / 2))
    return this.parts.has(part) ? this.maxBytes : Infinity
  }

  /** Whether a part must refuse new keys. */
  isFull(part: Evictable): boolean {
    return this.kept.has(part) && part.bytes >= this.maxBytesOf(part)
  }

  /** Call it if a part has evicted a key for this budget. */
  evicted({ name }: Evictable): void {
    const text = (): string =>
      `Counters and caches have reached their ${this.#size} of memory, so ${name} evicts the keys that were written longest ago`
    this.#warnings.emit('TRIBELINE_EVICTING', text, name)
  }

  /** Call it now and then for a map that does not share this budget. */
  watch({ name, bytes }: Evictable): void {
    if (bytes <= this.maxBytes) return
    const text = (): string =>
      `${name} uses more than ${this.#size} of memory, and nothing limits it. Set maxSize or ttlMs`
    this.#warnings.emit('TRIBELINE_LARGE_MAP', text, name)
  }

  get #size(): string {
    return `${Math.round(this.maxBytes / 2 ** 20)} MiB`
  }
}

function bytesOf(parts: ReadonlySet<Evictable>): number {
  let bytes = 0
  for (const part of parts) bytes += part.bytes
  return bytes
}
