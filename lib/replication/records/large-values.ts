/** A record from this size on keeps its large values beside its block, so that a read or a small write does not copy them. */
const RECORD_BYTES_MIN = 16_384
const VALUE_BYTES_MIN = 2_048
/** In a record of four times that size, a quarter of that is large. Smaller values would take much more memory on their own. */
const HUGE = 4
/** The measured memory of a value's objects. */
const OVERHEAD_BYTES = 200

/** The large values of one record. Its attributes refer to them by place. Neither the list nor a value ever changes. */
export type LargeList = readonly (Uint8Array | undefined)[]

/** The list of a record without large values. */
export const NO_LARGE: LargeList = []

/** Whether a value is kept beside the block of its record. */
export function isLarge(valueBytes: number, recordBytes: number): boolean {
  if (recordBytes >= HUGE * RECORD_BYTES_MIN) return HUGE * valueBytes >= VALUE_BYTES_MIN
  return recordBytes >= RECORD_BYTES_MIN && valueBytes >= VALUE_BYTES_MIN
}

/** The memory of a list. */
export function bytesOfLarge(list: LargeList): number {
  return list.reduce((sum, value) => sum + (value === undefined ? 0 : value.length + OVERHEAD_BYTES), 0)
}

/** The large values of all records, by the slots of their blocks. */
export class LargeValues {
  bytes = 0
  readonly lists: Map<number, LargeList> = new Map()

  of(slot: number): LargeList {
    return this.lists.size === 0 ? NO_LARGE : (this.lists.get(slot) ?? NO_LARGE)
  }

  set(slot: number, list: LargeList): void {
    const before = this.of(slot)
    if (list === before) return
    const bytes = bytesOfLarge(list)
    this.bytes += bytes - bytesOfLarge(before)
    if (bytes === 0) this.lists.delete(slot)
    else this.lists.set(slot, list)
  }
}
