import { subscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import { processWide } from '../base/library-copies.js'
import { warn } from '../base/warnings.js'
import type { DrainOptions } from './drain.js'

type Stop = (options: DrainOptions) => Promise<unknown>

/**
 * Calls `stop` at SIGTERM or SIGINT, and then ends the process. A later call replaces the earlier one. `stop` gets the HTTP
 * servers that have had a request, because a framework such as Next.js does not hand out its server.
 */
export function onStopSignal(stop: Stop): void {
  processWide('stopSignals', () => listen({ stop })).stop = stop
}

function listen(handler: { stop: Stop }): { stop: Stop } {
  const servers = new Set<Server>()
  subscribe('http.server.request.start', message => {
    const { server } = message as { readonly server: Server }
    if (!servers.has(server)) servers.add(server.once('close', () => servers.delete(server)))
  })
  const stop = async (options: DrainOptions): Promise<void> => {
    await handler.stop({ server: [...servers], ...options })
    process.exit()
  }
  // Not `once`: npm passes signals on, so the same one can arrive twice.
  process.on('SIGTERM', () => void stop({}))
  process.on('SIGINT', () => void stop({ graceMs: 0 }))
  if (
    process.env['NEXT_RUNTIME'] &&
    process.env['NODE_ENV'] === 'production' &&
    !process.env['NEXT_MANUAL_SIG_HANDLE']
  ) {
    warn('TRIBELINE_SIGNALS', 'Next.js will end this process before it has drained. Set NEXT_MANUAL_SIG_HANDLE=true.')
  }
  return handler
}
