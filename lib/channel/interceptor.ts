import { Buffer } from 'node:buffer'
import type { Clock, Random } from '../base/runtime/runtime.js'
import type { Member } from './membership/member.js'
import type { DisappearedReason, SuspicionVerdict, SuspicionWhy } from './membership/member-table-types.js'
import type { AckMode, DeliveryOutcome } from './topic.js'
import type { MemberOutcome } from './transport/types.js'

/** A message on its way out. Treat it as unchangeable: pass a changed copy to `next` instead. */
export interface ChannelMessage {
  /** The name of its topic; the library's own begin with `~`. */
  readonly topic: string
  /** The encoded message; nobody may change the bytes. */
  readonly payload: Uint8Array
  /** More of it, behind the payload; only where every interceptor with a `send` takes it. */
  readonly rest?: readonly Uint8Array[] | undefined
  /** The members it goes to. */
  readonly to: readonly Member[]
  /** As in `TopicSendOptions`, like the next two. */
  readonly ack: AckMode
  /** What keeps its order. */
  readonly key?: string | undefined
  /** Whether it travels apart from the rest. */
  readonly bulk?: boolean | undefined
  /** Called with the outcome for each member. Later outcomes for the same member are ignored. */
  readonly settled?: ((member: Member, outcome: MemberOutcome) => void) | undefined
}

/** Payload bytes of a message, all of them. */
export function payloadBytes({ payload, rest }: Pick<ChannelMessage, 'payload' | 'rest'>): number {
  return rest?.reduce((sum, { length }) => sum + length, payload.length) ?? payload.length
}

/** A message that came in. */
export interface IncomingMessage {
  /** The name of its topic. */
  readonly topic: string
  /** The bytes its sender handed over; nobody may change them. */
  readonly payload: Uint8Array
}

/** A member that is suspected to have failed. */
export interface Suspicion {
  /** Who is to be verified. */
  readonly member: Member
  /** What raised it. */
  readonly why: SuspicionWhy
}

/** What an interceptor may use while the channel runs. */
export interface InterceptorContext {
  /** The only clock and timers to use, so that simulations stay exact. */
  readonly clock: Clock
  /** The only randomness to use. */
  readonly random: Random
  /** This member, with its final host and port. */
  readonly local: Member
  /** Sends an echo over the open control connection. `settled` is called once: with or without a response, within `timeoutMs`. */
  echo(member: Member, timeoutMs: number, settled: (responded: boolean) => void): void
  /** Sends an echo over a new connection: `hung` when it opened but no response came, `refused` when it did not. */
  probe(member: Member, timeoutMs: number, settled: (verdict: SuspicionVerdict) => void): void
}

/**
 * Something between the channel and the network: Tribes' ChannelInterceptor with every hook optional. A hook calls `next`
 * to pass a message or event on. Hooks are synchronous, so the order of calls is the order of messages.
 *
 * @example
 * ```ts
 * import { createChannel, dispatch, type Interceptor, tcpFailureDetector } from 'tribeline'
 *
 * const logging: Interceptor = {
 *   name: 'logging',
 *   send(message, next) {
 *     console.log(`sending to ${message.to.length} members`)
 *     next(message)
 *   },
 * }
 * const channel = createChannel({ secret, interceptors: [logging, dispatch(), tcpFailureDetector()] })
 * ```
 */
export interface Interceptor {
  /** For people who look at the chain; need not be unique. */
  readonly name: string
  /** Set to true if `send` neither changes a message nor keeps its bytes. The channel then skips a copy. Default: false. */
  readonly takesRest?: boolean
  /** A message of this member goes out. One that is not passed on must be settled for each of its members. */
  send?(message: ChannelMessage, next: (message: ChannelMessage) => void): void
  /** A message of another member came in. The result is what the sender's acknowledgement says. */
  receive?(
    message: IncomingMessage,
    from: Member,
    next: (message: IncomingMessage, from: Member) => DeliveryOutcome,
  ): DeliveryOutcome
  /** A member is new. */
  memberAdded?(member: Member, next: (member: Member) => void): void
  /** A member is gone. */
  memberDisappeared?(
    member: Member,
    reason: DisappearedReason,
    next: (member: Member, reason: DisappearedReason) => void,
  ): void
  /** Call `verdict` once, now or later, or pass on. Without any response in the chain a suspicion counts as `silent`. */
  memberSuspected?(
    suspicion: Suspicion,
    verdict: (verdict: SuspicionVerdict) => void,
    next: (suspicion: Suspicion, verdict: (verdict: SuspicionVerdict) => void) => void,
  ): void
  /** The channel listens and is about to join; `context.local` is final. */
  start?(context: InterceptorContext): void
  /** Nothing is called after this. What is queued must be passed on or settled within the call. */
  stop?(): void
}

/** The chain's two ends: the coordinator below, the channel above. */
export interface ChainEnds {
  send(message: ChannelMessage): void
  receive(message: IncomingMessage, from: Member): DeliveryOutcome
  memberAdded(member: Member): void
  memberDisappeared(member: Member, reason: DisappearedReason): void
  memberSuspected(suspicion: Suspicion, verdict: (verdict: SuspicionVerdict) => void): void
}

/** Whether the interceptor needs each message as a single buffer that it may keep. */
export function takesWhole({ send, takesRest }: Interceptor): boolean {
  return send !== undefined && takesRest !== true
}

/** The interceptor in which each error began. Undefined: it began below the chain. */
const origins = new WeakMap<Error, string | undefined>()

/** The name of the interceptor whose `send` has thrown this error, if one has. */
export function interceptorOf(error: unknown): string | undefined {
  return origins.get(error as Error)
}

function notingErrors(name: string | undefined, send: ChainEnds['send']): ChainEnds['send'] {
  return message => {
    try {
      send(message)
    } catch (error) {
      if (error instanceof Error && !origins.has(error)) origins.set(error, name)
      throw error
    }
  }
}

/** Interceptors folded between the two ends; hooks an interceptor does not have cost nothing. */
export function interceptorChain(interceptors: readonly Interceptor[], ends: ChainEnds): ChainEnds {
  let send = notingErrors(undefined, message => ends.send(message))
  for (const it of [...interceptors].reverse()) {
    if (!it.send) continue
    const next = send
    send = notingErrors(it.name, message => it.send?.(message, next))
  }
  let receive = (message: IncomingMessage, from: Member): DeliveryOutcome => ends.receive(message, from)
  let memberAdded = (member: Member): void => ends.memberAdded(member)
  let memberDisappeared = (member: Member, reason: DisappearedReason): void => ends.memberDisappeared(member, reason)
  let memberSuspected: ChainEnds['memberSuspected'] = (suspicion, verdict) => ends.memberSuspected(suspicion, verdict)
  for (const it of interceptors) {
    if (it.receive) {
      const next = receive
      receive = (message, from) => it.receive?.(message, from, next) ?? 'rejected'
    }
    if (it.memberAdded) {
      const next = memberAdded
      memberAdded = member => it.memberAdded?.(member, next)
    }
    if (it.memberDisappeared) {
      const next = memberDisappeared
      memberDisappeared = (member, reason) => it.memberDisappeared?.(member, reason, next)
    }
    if (it.memberSuspected) {
      const next = memberSuspected
      memberSuspected = (suspicion, verdict) => it.memberSuspected?.(suspicion, verdict, next)
    }
  }
  if (interceptors.some(takesWhole)) {
    const first = send
    // The sender's bytes are overwritten after the call, and interceptors may delay a message.
    send = message => first({ ...message, payload: Buffer.from(message.payload) })
  }
  if (interceptors.some(it => it.receive !== undefined)) {
    const first = receive
    // Received bytes are valid only during the call, and interceptors may delay a message.
    receive = (message, from) => first({ ...message, payload: Buffer.from(message.payload) }, from)
  }
  return { send, receive, memberAdded, memberDisappeared, memberSuspected }
}
