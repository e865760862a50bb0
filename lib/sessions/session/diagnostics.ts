import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import debugging from 'debug'
import { TribelineError } from '../../base/errors.js'
import type { SendReceipt } from '../../channel/topic.js'

/** Never pass it a session id, a principal or the message of an error. On a hot path, check `debug.enabled` first. */
export const debug: debugging.Debugger = debugging('tribeline:sessions')

/** What subscribers get; see monitoring.md. */
interface TraceMessage {
  readonly source?: 'middleware' | 'routeCookie' | 'store'
  readonly bytes?: number
  result?: SendReceipt['outcome']
  error?: Error
}

/** Ends a trace. Call it once. */
export type EndTrace = (error?: unknown) => void

const loads = tracingChannel<unknown, TraceMessage>('tribeline.session.load')
const commits = tracingChannel<unknown, TraceMessage>('tribeline.session.commit')

/** Publishes the start of a load. Undefined if nobody subscribes. */
export function traceLoad(source: NonNullable<TraceMessage['source']>): EndTrace | undefined {
  return loads.hasSubscribers ? startTrace(loads, { source }) : undefined
}

/** Publishes a write that has just been sent. Returns its receipt. */
export function traceCommit(receipt: Promise<SendReceipt>, bytes: number): Promise<SendReceipt> {
  if (commits.hasSubscribers) traceReceipt(receipt, { bytes })
  return receipt
}

/** Publishes a write that has failed before it was sent. */
export function traceFailedCommit(error: unknown): void {
  if (commits.hasSubscribers) startTrace(commits, { bytes: 0 })(error)
}

/** What may be told of an error. Its message can contain a part of a session id, or data of the application. */
export function codeOf(error: unknown): string {
  return error instanceof TribelineError ? error.code : 'UNKNOWN'
}

function traceReceipt(receipt: Promise<SendReceipt>, message: TraceMessage): void {
  const end = startTrace(commits, message)
  receipt.then(({ outcome }) => {
    message.result = outcome
    end()
  }, end)
}

/** Not `tracePromise` or `traceCallback`: they would publish the session as the result, and make synchronous work asynchronous. */
function startTrace(channel: TracingChannel<unknown, TraceMessage>, message: TraceMessage): EndTrace {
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
