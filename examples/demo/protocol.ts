import type { ClusterOptions, ClusterStats, DrainReport, SessionPlacementOptions } from 'tribeline'

/** Ports that servers try for their receivers, from the first on. */
export const AUTO_BIND = 100
/** The secret shared with a web server that speaks AJP. */
export const AJP_SECRET = 'demo'

/** The configuration of one server process. */
export interface NodeConfig {
  readonly name: string
  readonly group: string
  readonly multicastPort: number
  readonly receiverPort: number
  /** The addresses of all members. Default: they find each other by multicast. */
  readonly members?: readonly string[]
  /**
   * The HTTP port. It stays the same after a restart, because the files of balancers name it. Undefined for a session server,
   * which serves no clients.
   */
  readonly httpPort: number | undefined
  /** Where it serves AJP, if it does. */
  readonly ajpPort: number | undefined
  readonly ack: 'none' | 'received' | 'applied'
  /** Which servers hold which sessions. Default: each holds all. */
  readonly placement?: SessionPlacementOptions | undefined
  /** The database that stores the sessions. Default: the servers do. */
  readonly database?: { readonly kind: 'postgres' | 'redis'; readonly url: string } | undefined
  /** Whether clients move to servers that have fewer. */
  readonly rebalances?: boolean
  /** Signs the cookies. Default: a key that follows from the secret of the cluster. */
  readonly secret?: string | undefined
  /** Encryption between the servers. Default: none, as they all run on this machine. */
  readonly encryption?: Pick<ClusterOptions, 'secret' | 'plain'>
}

/** The state that a server reports. */
export interface NodeStatus {
  readonly members: readonly string[]
  readonly sessions: number
  /** What it holds, if servers hold only a part of the sessions. */
  readonly placement: ClusterStats['placement']
  /** Deltas queued or not yet acknowledged. `undefined`: unknown. */
  readonly pendingDeltas: number | undefined
  /** How long it held requests back after a stall, in milliseconds, and how often it gave up waiting. */
  readonly fencedMs: number
  readonly fenceTimeouts: number
}

/** From a server to the main process. Times are `Date.now()`. */
export type NodeMessage =
  | {
      readonly type: 'ready'
      readonly debugPort: number
      readonly joinStartedAt: number
      readonly readyAt: number
      readonly sessions: number
    }
  | ({ readonly type: 'status' } & NodeStatus)
  | { readonly type: 'memberAdded' | 'memberDisappeared'; readonly member: string; readonly at: number }
  | { readonly type: 'drained'; readonly report: DrainReport }
  | { readonly type: 'failed'; readonly reason: string }

/** From the main process to a server: stop after `graceMs`, or at once. */
export type NodeCommand = { readonly type: 'drain'; readonly graceMs: number } | { readonly type: 'leave' }

/** One server the balancer may use. */
export interface Target {
  readonly name: string
  readonly port: number
}

/** One line of the table in the terminal. */
export interface NodeRow extends Partial<NodeStatus> {
  readonly name: string
  readonly state: 'starting' | 'up' | 'frozen' | 'down'
  readonly pid?: number | undefined
}

/** The content of a session, in the answer to a write and from a node's debug endpoint. */
export interface CartState {
  readonly node: string
  readonly count: number
  readonly cart: readonly string[]
  /** The numbers of its last writes, at most `STEPS_KEPT`. */
  readonly steps: readonly number[]
  /** In the answer to a write: whether another node has it too. Missing: yes. */
  readonly isConfirmed?: boolean
}

/** How many of its last acknowledged writes each client checks in every answer. */
export const STEPS_KEPT = 10

/** The cookie by which the balancer keeps a client on one node. */
export const ROUTE_COOKIE = 'tribeline_route'
/** The number of the client's write, so that a repeated request counts once. */
export const STEP_HEADER = 'x-demo-step'
/** The number of servers that the balancer tried. */
export const ATTEMPTS_HEADER = 'x-demo-attempts'

/** Marks a 503 of the balancer itself, so that it is not taken for one of a server. */
export const GAVE_UP_HEADER = 'x-gave-up'
