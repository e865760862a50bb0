import type { Clock } from '../base/runtime/runtime.js'
import { activeListeners } from './signal-conflicts.js'
import { EXIT_CODES } from './stop-signals.js'

/**
 * Linux drops a signal to process 1 of a container if it has no listener, and applications add theirs after the start. So SIGTERM
 * ends a starting member, as it does in any other process. This listener must not stay, because signal-exit acts only without others.
 */
export function catchEarlyStop(clock: Clock, started: Promise<unknown>): void {
  if (process.pid !== 1 || activeListeners('SIGTERM') > 0) return
  const events: NodeJS.EventEmitter = process
  const stop = (): void => process.exit(EXIT_CODES.SIGTERM)
  const remove = (): void => void events.off('SIGTERM', stop).off('newListener', listenerAdded)
  const listenerAdded = (): void => queueMicrotask(() => activeListeners('SIGTERM') > 1 && remove())
  events.on('SIGTERM', stop).on('newListener', listenerAdded)
  // One turn later, so that a pending signal still reaches a listener that the application adds at once.
  const removeSoon = (): void => clock.soon(remove)
  started.then(removeSoon, removeSoon)
}
