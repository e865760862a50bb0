import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { EventEmitter } from 'node:events'
import { warn } from '../base/warnings.js'
import type { Member } from './membership/member.js'

const LISTEN_FAILED = 'tracing:net.server.listen:error'

/** Warns if an HTTP server of this process cannot listen, because the member has taken its port. Returns a function that stops that. */
export function watchPortConflict({ name, port }: Member): () => void {
  const failed = (message: unknown): void => {
    const { server, error } = message as { server: EventEmitter; error: { code?: string; port?: number } }
    if (error.code !== 'EADDRINUSE' || error.port !== port || server.listenerCount('request') === 0) return
    const cause = `The HTTP server cannot listen on port ${port}, because the member ${name} uses it for replication`
    warn('TRIBELINE_PORT', `${cause}. Set the option receiver.port to another one`)
  }
  subscribe(LISTEN_FAILED, failed)
  return () => void unsubscribe(LISTEN_FAILED, failed)
}
