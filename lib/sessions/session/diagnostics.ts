import { tracingChannel } from 'node:diagnostics_channel'
import debugging from 'debug'
import { type EndTrace, startTrace, type TraceMessage, traceUntil } from '../../base/trace.js'
import type { SendReceipt } from '../../channel/topic.js'

/** Never pass it a session id, a principal or the message of an error. On a hot path, check `debug.enabled` first. */
export const debug: debugging.Debugger = debugging('tribeline:sessions')

type LoadSource = 'middleware' | 'routeCookie' | 'store'

const loads = tracingChannel<TraceMessage & { readonly source: LoadSource }>('tribeline.session.load')
const commits = tracingChannel<TraceMessage & { readonly bytes: number }>('tribeline.session.commit')

/** Publishes the start of a load. Undefined if nobody subscribes. */
export function traceLoad(source: LoadSource): EndTrace | undefined {
  return loads.hasSubscribers ? startTrace(loads, { source }) : undefined
}

/** Publishes a write that has just been sent. Returns its receipt. */
export function traceCommit(receipt: Promise<SendReceipt>, bytes: number): Promise<SendReceipt> {
  return commits.hasSubscribers ? traceUntil(commits, { bytes }, receipt, ({ outcome }) => outcome) : receipt
}

/** Publishes a write that has failed before it was sent. */
export function traceFailedCommit(error: unknown): void {
  if (commits.hasSubscribers) startTrace(commits, { bytes: 0 })(error)
}
