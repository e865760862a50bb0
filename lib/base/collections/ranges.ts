/** Largest number of ranges in a block. To insert a range, the rest of its block is moved. */
const BLOCK_MAX = 128

/** Ranges in ascending order. Number `n` begins at `from[n]` and ends at `to[n]`. */
interface Block {
  readonly from: Float64Array
  readonly to: Float64Array
  count: number
}

/**
 * A set of whole numbers, stored as ranges in ascending order that do not touch.
 *
 * The ranges are stored in small blocks, because in a single array each new number could move thousands of them.
 */
export class Ranges {
  /** No block is empty. */
  #blocks: Block[] = []
  #size = 0

  get size(): number {
    return this.#size
  }

  *[Symbol.iterator](): IterableIterator<Range> {
    for (const block of this.#blocks) for (let at = 0; at < block.count; at++) yield rangeAt(block, at)
  }

  /** All ranges that end at `seq` or later. */
  *startingAt(seq: number): IterableIterator<Range> {
    const first = this.#blockOf(seq)
    for (let index = first; index < this.#blocks.length; index++) {
      const block = this.#blocks[index]!
      for (let at = index === first ? placeOf(block, seq) : 0; at < block.count; at++) yield rangeAt(block, at)
    }
  }

  has(seq: number): boolean {
    const block = this.#blocks[this.#blockOf(seq)]
    return block !== undefined && block.from[placeOf(block, seq)]! <= seq
  }

  /** The first range that ends at `seq` or later. */
  from(seq: number): Range | undefined {
    const block = this.#blocks[this.#blockOf(seq)]
    return block && rangeAt(block, placeOf(block, seq))
  }

  /** Adds a range and joins it with those it touches. Returns undefined if it needs more than `sizeMax` ranges. */
  add(from: number, to: number, sizeMax: number): Range | undefined {
    const index = this.#blockOf(from - 1)
    const block = this.#blocks[index]
    const at = block === undefined ? 0 : placeOf(block, from - 1)
    // The range at this place is the first one that can touch the new one. If it does not, the new one goes before it.
    if (block === undefined || block.from[at]! > to + 1) return this.#insert(from, to, index, at, sizeMax)
    if (from < block.from[at]!) block.from[at] = from
    if (to <= block.to[at]!) return rangeAt(block, at)
    block.to[at] = to
    // The range is longer now, so it can touch the next ones, in this block or in later ones.
    for (;;) {
      const isHere = at + 1 < block.count
      const next = isHere ? block : this.#blocks[index + 1]
      const place = isHere ? at + 1 : 0
      if (next === undefined || next.from[place]! > block.to[at]! + 1) return rangeAt(block, at)
      block.to[at] = Math.max(block.to[at]!, next.to[place]!)
      this.#remove(next, place)
    }
  }

  /** Removes all ranges that end at `seq` or earlier. */
  removeUpTo(seq: number): void {
    const blocks = this.#blocks
    let whole = 0
    while (whole < blocks.length && lastOf(blocks[whole]!) <= seq) this.#size -= blocks[whole++]!.count
    if (whole > 0) blocks.splice(0, whole)
    const first = blocks[0]
    if (first === undefined) return
    const gone = placeOf(first, seq + 1)
    move(first, gone, 0)
    first.count -= gone
    this.#size -= gone
  }

  #insert(from: number, to: number, index: number, at: number, sizeMax: number): Range | undefined {
    if (this.#size >= sizeMax) return undefined
    const blocks = this.#blocks
    this.#size++
    if (blocks.length === 0) blocks.push(newBlock())
    // If the range is behind all others, it goes to the end of the last block.
    const place = Math.min(index, blocks.length - 1)
    const block = blocks[place]!
    const here = index === place ? at : block.count
    move(block, here, here + 1)
    block.from[here] = from
    block.to[here] = to
    if (++block.count > BLOCK_MAX) blocks.splice(place + 1, 0, halfOf(block))
    return [from, to]
  }

  #remove(block: Block, at: number): void {
    this.#size--
    move(block, at + 1, at)
    if (--block.count === 0) this.#blocks.splice(this.#blocks.indexOf(block), 1)
  }

  /** Index of the first block that ends at `seq` or later. */
  #blockOf(seq: number): number {
    return firstOf(this.#blocks.length, index => lastOf(this.#blocks[index]!) >= seq)
  }
}

function newBlock(): Block {
  return { from: new Float64Array(BLOCK_MAX + 1), to: new Float64Array(BLOCK_MAX + 1), count: 0 }
}

function rangeAt({ from, to }: Block, at: number): Range {
  return [from[at]!, to[at]!]
}

function lastOf({ to, count }: Block): number {
  return to[count - 1]!
}

/** Moves the ranges from place `start` on to place `target`. */
function move({ from, to, count }: Block, start: number, target: number): void {
  if (start === target || start === count) return
  from.copyWithin(target, start, count)
  to.copyWithin(target, start, count)
}

/** Moves the second half of a block into a new one. */
function halfOf(block: Block): Block {
  const half = newBlock()
  const first = block.count >>> 1
  half.from.set(block.from.subarray(first, block.count))
  half.to.set(block.to.subarray(first, block.count))
  half.count = block.count - first
  block.count = first
  return half
}

/** Index of the first range in a block that ends at `seq` or later. There must be one. */
function placeOf({ to, count }: Block, seq: number): number {
  return firstOf(count, index => to[index]! >= seq)
}

/** The first of `count` indexes for which `isReached` is true, as it is for all after it; `count` if there is none. */
export function firstOf(count: number, isReached: (index: number) => boolean): number {
  let low = 0
  let high = count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isReached(middle)) high = middle
    else low = middle + 1
  }
  return low
}

/** The whole numbers from `from` to `to`, both included. */
export type Range = readonly [from: number, to: number]
