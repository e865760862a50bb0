import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import { TribelineError } from './errors.js'

/** What the subscribers of all tracing channels get; see monitoring.md. It never has a key, a value or the message of an error. */
export interface TraceMessage {
  result?: string
  error?: Error
}

/** Ends a trace. Call it once. */
export type EndTrace = (error?: unknown) => void

/** Why a request waits; see monitoring.md. */
export type WaitCause = 'confirmation' | 'catch-up' | 'load' | 'old-store' | 'queue' | 'startup'

const waits = tracingChannel<TraceMessage & { readonly cause: WaitCause }>('tribeline.wait')

/** Traces a wait that has just begun, and returns it. Undefined stands for no wait. */
export function traceWait<Wait extends Promise<unknown> | undefined>(cause: WaitCause, wait: Wait): Wait {
  if (wait !== undefined && waits.hasSubscribers) traceUntil(waits, { cause }, wait)
  return wait
}

/** What may be told of an error. Its message can contain a part of a session id, or data of the application. */
export function codeOf(error: unknown): string {
  return error instanceof TribelineError ? error.code : 'UNKNOWN'
}

/** Not `tracePromise` or `traceCallback`: they would publish the data as the result, and make synchronous work asynchronous. */
export function startTrace<M extends TraceMessage>(channel: TracingChannel<M>, message: M): EndTrace {
  channel.start.runStores(message, () => channel.end.publish(message))
  return error => {
    if (error !== undefined && error !== null) {
      const code = codeOf(error)
      message.error = Object.assign(new Error(code), { code })
      channel.error.publish(message)
    }
    channel.asyncStart.publish(message)
    channel.asyncEnd.publish(message)
  }
}

/** Traces work that has just begun, and returns its promise. Call it only if the channel has subscribers. */
export function traceUntil<M extends TraceMessage, T>(
  channel: TracingChannel<M>,
  message: M,
  promise: Promise<T>,
  resultOf?: (value: T) => string,
): Promise<T> {
  const end = startTrace(channel, message)
  promise.then(value => {
    if (resultOf !== undefined) message.result = resultOf(value)
    end()
  }, end)
  return promise
}
