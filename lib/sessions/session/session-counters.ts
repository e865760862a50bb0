import type { SessionStats } from './session-manager.js'

/** The counters of a session manager. */
export type SessionCounters = {
  -readonly [Name in Exclude<keyof SessionStats, 'sessions' | 'local' | 'withheldCookies'>]: number
}

/** All counters at 0. */
export function noCounts(): SessionCounters {
  return {
    created: 0,
    invalidated: 0,
    expired: 0,
    replaced: 0,
    committed: 0,
    unchanged: 0,
    discarded: 0,
    overtaken: 0,
    merged: 0,
    shortfalls: 0,
    listenerErrors: 0,
    undecodable: 0,
    largeAttributes: 0,
    localDropped: 0,
  }
}

/** The requests that did not get a current session, in all middleware and stores of one member. */
export interface RequestOutcomes {
  /** Requests that failed with status 503, by cause. `full` also counts those that went on without their empty session. */
  readonly unavailable: Record<string, number>
  /** Requests that were served with a session that may be out of date. */
  stale: number
}
