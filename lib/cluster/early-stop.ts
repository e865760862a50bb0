import { activeListeners } from './signal-conflicts.js'
import { EXIT_CODES } from './stop-signals.js'

/**
 * Linux drops a signal to process 1 of a container if it has no listener, and applications add theirs after the start. So SIGTERM
 * ends a starting member, as it does in any other process. After the start, it is kept for the application's first listener.
 */
export function catchEarlyStop(started: Promise<unknown>): void {
  if (process.pid !== 1 || activeListeners('SIGTERM') > 0) return
  const events: NodeJS.EventEmitter = process
  let [isStarting, isDue] = [true, false]
  const stop = (): void => {
    if (isStarting) process.exit(EXIT_CODES.SIGTERM)
    isDue = true
  }
  const giveWay = (): void => {
    if (activeListeners('SIGTERM') <= 1) return
    events.off('SIGTERM', stop).off('newListener', listenerAdded)
    if (isDue) process.kill(process.pid, 'SIGTERM')
    isDue = false
  }
  const listenerAdded = (): void => queueMicrotask(giveWay)
  events.on('SIGTERM', stop).on('newListener', listenerAdded)
  started.then(
    () => (isStarting = false),
    () => {},
  )
}
