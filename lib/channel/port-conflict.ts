import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { EventEmitter } from 'node:events'
import { warn } from '../base/warnings.js'

const LISTEN_FAILED = 'tracing:net.server.listen:error'

/** Warns if an HTTP server of this process cannot listen, and `causeOf` knows why. Returns a function that stops that. */
export function watchPortConflict(causeOf: (port: number) => string | undefined): () => void {
  const failed = (message: unknown): void => {
    const { server, error } = message as { server: EventEmitter; error: { code?: string; port: number } }
    if (error.code !== 'EADDRINUSE' || server.listenerCount('request') === 0) return
    const cause = causeOf(error.port)
    if (cause === undefined) return
    warn(
      'TRIBELINE_PORT',
      `The HTTP server cannot listen on port ${error.port}. ${cause}. Change the option receiver.port`,
    )
  }
  subscribe(LISTEN_FAILED, failed)
  return () => void unsubscribe(LISTEN_FAILED, failed)
}
