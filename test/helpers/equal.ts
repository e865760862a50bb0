import { isDeepStrictEqual } from 'node:util'
import type { ExecutionContext } from 'ava'

/** `t.deepEqual` for values with many bytes. AVA lists each index of a Buffer, so it only gets values that differ. */
export function equal(t: ExecutionContext, actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) t.pass()
  else t.deepEqual(actual, expected)
}
