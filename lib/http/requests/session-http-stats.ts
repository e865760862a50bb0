import { brand } from '../../base/library-copies.js'

/**
 * Counters of the session middleware, for the option `stats` of one or more middlewares. They count for this process
 * only, and leave out requests that `filter` excludes.
 *
 * ```ts
 * const stats = new SessionHttpStats()
 * app.use(clusterSession({ cluster, secret, stats }))
 * ```
 */
export class SessionHttpStats {
  /** Requests that could have a session. */
  requests = 0
  /** Requests that used a stored session and wrote nothing. */
  reads = 0
  /** Requests that wrote to a session. */
  writes = 0
  /** Writes that were sent to the other members. */
  deltas = 0
  /** Bytes of these writes. Each write counts once, however many members get it. */
  bytes = 0
  /**
   * Times a request had to wait: for a write that its client made at another member, for a session that other members own,
   * or after a pause.
   */
  waits = 0
  /** Milliseconds of all these waits together. */
  waitMs = 0
  /** Requests that were refused because no owner of their session responded. */
  unavailable = 0
  /** Requests that were served although a write of their client was still missing: `req.session.stale` was true. */
  stale = 0
  /** Cookies for the last write that were forged, malformed or from another application. */
  refusedTokens = 0
  /** Clients that came from another member, according to their route cookie. */
  moves = 0
}

brand({ SessionHttpStats })
