import { subscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import { processWide } from '../base/library-copies.js'
import { isUnderTestRunner } from '../base/runtime/node-development.js'
import { warn } from '../base/warnings.js'
import type { DrainOptions } from './drain.js'
import type { Mode } from './modes.js'

/** What a shell reports for a process that the signal has ended. */
const EXIT_CODES = { SIGTERM: 143, SIGINT: 130 }

interface Handler {
  stop(options: DrainOptions): Promise<unknown>
  /** Of the clusters in this process. */
  modes(): (Mode | undefined)[]
}

/**
 * Calls `stop` at SIGTERM or SIGINT, and then ends the process. A later call replaces the earlier one. `stop` gets the HTTP
 * servers that have had a request, because a framework such as Next.js does not hand out its server.
 */
export function onStopSignal(handler: Handler): void {
  Object.assign(
    processWide('stopSignals', () => listen(handler)),
    handler,
  )
}

function listen(handler: Handler): Handler {
  const servers = new Set<Server>()
  subscribe('http.server.request.start', message => {
    const { server } = message as { readonly server: Server }
    if (!servers.has(server)) servers.add(server.once('close', () => servers.delete(server)))
  })
  let isInterrupted: boolean | undefined
  const stop = async (signal: keyof typeof EXIT_CODES): Promise<void> => {
    const modes = handler.modes()
    isInterrupted ??= modes.length > 0 && modes.every(mode => isJob(mode, servers.size > 0))
    await handler.stop({ server: [...servers], ...((isInterrupted || signal === 'SIGINT') && { graceMs: 0 }) })
    if (isInterrupted) process.exitCode = EXIT_CODES[signal]
    process.exit()
  }
  // Not `once`: npm passes signals on, so the same one can arrive twice.
  process.on('SIGTERM', () => void stop('SIGTERM'))
  process.on('SIGINT', () => void stop('SIGINT'))
  if (
    process.env['NEXT_RUNTIME'] &&
    process.env['NODE_ENV'] === 'production' &&
    !process.env['NEXT_MANUAL_SIG_HANDLE']
  ) {
    warn('TRIBELINE_SIGNALS', 'Next.js will end this process before it has drained. Set NEXT_MANUAL_SIG_HANDLE=true.')
  }
  return handler
}

/** A signal interrupts a script, a build or a test run. That must not look like a success. */
function isJob(mode: Mode | undefined, hasServed: boolean): boolean {
  if (mode !== 'standalone') return mode === 'client'
  return isUnderTestRunner() || !(hasServed || process.getActiveResourcesInfo().includes('TCPServerWrap'))
}
