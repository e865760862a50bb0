const REMEDY =
  'Move its work to drainOnSignal({ cleanup }), or remove drainOnSignal and await cluster.drain({ server }) in that listener'

/** What else in this process handles these signals beside `drainOnSignal`, with the remedy. */
export function signalConflict(signals: readonly string[]): string | undefined {
  const { NEXT_RUNTIME, NEXT_MANUAL_SIG_HANDLE, NODE_ENV } = process.env
  if (NEXT_RUNTIME && NODE_ENV !== 'production') return undefined
  if (NEXT_RUNTIME && !NEXT_MANUAL_SIG_HANDLE)
    return 'Next.js will end this process before it has drained. Set NEXT_MANUAL_SIG_HANDLE=true.'
  const shared = signals.filter(signal => activeListeners(signal) > 1)
  if (shared.length === 0) return undefined
  const risk = 'If it exits first, sessions can be lost. Otherwise drainOnSignal exits without waiting for it'
  return `This process has another listener for ${shared.join(' and ')}. ${risk}. ${REMEDY}`
}

/** Leaves out the listeners of signal-exit 3 and 4, which act only if there are no others. Its copies count each other in these places. */
export function activeListeners(signal: string): number {
  const registries: ({ readonly count?: number } | undefined)[] = [
    Reflect.get(process, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ]
  return process.listenerCount(signal) - registries.reduce((sum, registry) => sum + (registry?.count ?? 0), 0)
}
