/**
 * Options for an `LRUCache` of at most `entries`. With its option `max` it would reserve all places at once, which took
 * two thirds of the CPU time of a start (19 of 28 ms with `delta`).
 */
export function upTo(entries: number): { readonly maxSize: number; sizeCalculation(): number } {
  return { maxSize: entries, sizeCalculation: () => 1 }
}
