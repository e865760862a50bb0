import type { ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { SessionUnavailableError } from '../../../base/errors.js'
import { warn } from '../../../base/warnings.js'

const SENT: PropertyDescriptor = { value: true, configurable: true }

/** Keeps what is written to a response in this process, until the returned function is called. HTTP/2 sends its headers anyway. */
export function corkOutput(res: ServerResponse): () => void {
  const output = streamOf(res) ?? res.socket
  output?.cork?.()
  return () => {
    if (!isResponseOver(res)) output?.uncork?.()
  }
}

/** While the end of a response waits, later handlers must take it for sent. Otherwise they would write a second one into it. */
export function showAsSent(res: ServerResponse, isHeld: boolean): void {
  if (isHeld) Object.defineProperty(res, 'headersSent', SENT)
  else Reflect.deleteProperty(res, 'headersSent')
}

/**
 * Carries out an `end` that had to wait. Node throws for an invalid status or body. The handler has returned by now and
 * cannot catch that, so it would end the process.
 */
export function endLate(res: ServerResponse, end: () => void): void {
  try {
    end()
  } catch (error) {
    breakResponse(res)
    warn('TRIBELINE_RESPONSE_FAILED', `A response could not be sent: ${String(error)}`)
  }
}

/** Ends a response so that its client sees a failure. */
export function breakResponse(res: ServerResponse): void {
  // Without an error, an HTTP/2 stream would end normally.
  res.destroy(streamOf(res) && new SessionUnavailableError())
}

/** Whether a response is complete or its client has hung up. */
export function isResponseOver(res: ServerResponse): boolean {
  // An HTTP/2 response does not say whether its stream is gone.
  return res.destroyed || res.writableEnded || streamOf(res)?.destroyed === true
}

function streamOf(res: ServerResponse): Duplex | undefined {
  return (res as { stream?: Duplex }).stream
}
