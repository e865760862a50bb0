import { Buffer } from 'node:buffer'

/** `levels` objects within each other. */
export function nested(levels: number, wrap: (inner: unknown) => object = inner => ({ inner })): unknown {
  let value: unknown = 1
  for (let level = 0; level < levels; level++) value = wrap(value)
  return value
}

/** An array with one item. */
export function sparse(length: number): unknown[] {
  return Object.assign([], { [length - 1]: 1 })
}

class Endless {
  toJSON(): Endless {
    return new Endless()
  }
}

/** Values above every limit, by the unit of that limit. To encode one of them whole would take gigabytes, or never end. */
export const EXCESSIVE: Record<string, readonly [unit: string, make: () => unknown]> = {
  'a sparse array': ['bytes', () => sparse(400_000_000)],
  'a long string': ['bytes', () => 'x'.repeat(400_000_000)],
  'a repeated string': ['bytes', () => Array(10_000).fill('x'.repeat(500_000))],
  'many views of one Buffer': [
    'bytes',
    () => Array.from(Array(10_000).fill(Buffer.alloc(500_000)), all => all.subarray()),
  ],
  'a list of 10,000 links': ['levels of nesting', () => nested(10_000)],
  'a toJSON without end': ['levels of nesting', () => new Endless()],
}
