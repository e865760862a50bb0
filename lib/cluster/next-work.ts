/** The `after()` callbacks of Next.js. With `NEXT_MANUAL_SIG_HANDLE`, Next.js does not wait for them at a signal. */
import { inspect } from 'node:util'
import { processWide } from '../base/library-copies.js'
import { warn } from '../base/warnings.js'

const NEXT_CONTEXT = Symbol.for('@next/request-context')
/** Next.js 15.0 falls back to this one. */
const VERCEL_CONTEXT = Symbol.for('@vercel/request-context')

const running = processWide('next.work', () => new Set<Promise<unknown>>())

/** Gives Next.js a `waitUntil` hook, unless the platform has one. Returns whether this is a server of Next.js that leaves signals to us. */
export function watchNextWork(): boolean {
  if (!process.env['NEXT_RUNTIME'] || !process.env['NEXT_MANUAL_SIG_HANDLE']) return false
  const hasHook = [NEXT_CONTEXT, VERCEL_CONTEXT].some(name => Reflect.get(globalThis, name) !== undefined)
  if (!hasHook) Reflect.set(globalThis, NEXT_CONTEXT, { get: () => ({ waitUntil }) })
  return true
}

/** Also waits for the callbacks that are added meanwhile. */
export async function nextWorkFinished(): Promise<void> {
  while (running.size > 0) await Promise.all(running)
}

function waitUntil(work: Promise<unknown>): void {
  const settled: Promise<unknown> = Promise.resolve(work)
    .catch(error => warn('TRIBELINE_CALLBACK_FAILED', `Work after a response of Next.js has failed: ${inspect(error)}`))
    .finally(() => running.delete(settled))
  running.add(settled)
}
