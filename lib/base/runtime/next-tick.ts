import { executionAsyncResource } from 'node:async_hooks'

let kept: object | undefined

/**
 * Keeps one entry of Node's tick queue alive. Otherwise a major garbage collection during our startup can free the hidden class of these
 * entries. V8 then gives up its inline caches for them, and `process.nextTick` stays several times slower.
 * Every HTTP request calls it often.
 */
export function keepNextTickFast(): void {
  if (kept !== undefined) return
  process.nextTick(() => {
    kept = executionAsyncResource()
  })
}
