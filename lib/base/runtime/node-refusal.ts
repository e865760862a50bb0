import { InvalidOptionError } from '../errors.js'
import { processWide } from '../library-copies.js'
import { isInBuild, isInWatchMode, isProduction, isUnderTestRunner } from './node-development.js'

/** A listener of `uncaughtException` gets this time to report a refusal. */
const REPORT_MS = 1_000

const refusal = processWide('refusal', () => ({ isEnding: false }))

/** Throws the error of a start. If no retry can help, it also ends a server, which would pass its health check and fail all requests. */
export function endIfRefused(error: unknown): never {
  const isServer = isProduction() && !isInBuild() && !isUnderTestRunner() && !isInWatchMode()
  if (isServer && error instanceof InvalidOptionError && !error.retriable && !refusal.isEnding) {
    refusal.isEnding = true
    setImmediate(() => {
      // Next.js and many applications have a listener that keeps the process running.
      process.exitCode = 1
      setTimeout(() => process.exit(1), REPORT_MS).unref()
      throw error
    })
  }
  throw error
}
