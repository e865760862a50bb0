const listenersOf = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `listener` when the signal aborts, unless the returned function was called. All listeners share one of the signal, because Node
 * warns of more than ten, and searches all of them for each new one.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal === undefined) return () => {}
  const listeners = listenersOf.get(signal) ?? watch(signal)
  listeners.add(listener)
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return
    // A listener would keep a signal of `AbortSignal.any` or `timeout` in memory.
    signal.removeEventListener('abort', callAll)
    listenersOf.delete(signal)
  }
}

function watch(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>()
  signal.addEventListener('abort', callAll, { once: true })
  listenersOf.set(signal, listeners)
  return listeners
}

function callAll(this: AbortSignal): void {
  for (const listener of listenersOf.get(this) ?? []) listener()
}
