import { TribelineError } from '../../base/errors.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import { Warnings } from '../../base/warnings.js'
import type { Channel } from '../../channel/channel.js'
import type { Member } from '../../channel/membership/member.js'
import type { PubSub } from '../../channel/pubsub/pubsub.js'
import { fromPayload, type Payload, toPayload } from './payload.js'

/** Every member responds to a request, even without its namespace. Other commands have the namespace as their subject. */
const REQUESTS = 'requests'

/** What the adapter needs of a cluster. */
export interface SocketIoHost {
  readonly channel: Channel
  /** Aborts when this member's connections must be closed. */
  readonly signal?: AbortSignal
}

/** Takes some results of a request. */
export type Respond = (results: unknown[]) => void

/** The adapter of one namespace, as the relay sees it. */
export interface Endpoint {
  readonly namespace: string
  /** Runs the command of another adapter. `respond` is given for a request, which is over when the result has resolved. */
  run(command: unknown[], respond: Respond | undefined, clock: Clock): unknown
  closeConnections(clock: Clock): void
}

type Request = [id: number, namespace: string, command: Payload]
/** `end` is true in a member's last reply, or the text of its error. */
type Reply = [id: number, results: unknown[], end?: true | string]

interface Pending {
  awaited: readonly Member[]
  readonly reaches: (member: Member) => boolean
  readonly respond: Respond
  settle(error?: Error): void
}

/** Carries commands, requests and replies between the adapters of all members. One pub/sub name has them all, so they keep their order. */
export class Relay {
  readonly #channel: Channel
  readonly #bus: PubSub<Payload>
  /** A process can have several Socket.IO servers, and so several adapters for one namespace. */
  readonly #namespaces = new Map<string, { readonly endpoints: Set<Endpoint>; unsubscribe(): void }>()
  readonly #pending = new Map<number, Pending>()
  readonly #warnings = new Warnings()
  #requests = 0

  constructor({ channel, signal }: SocketIoHost, bus: PubSub<Payload>) {
    this.#channel = channel
    this.#bus = bus
    bus.subscribe(REQUESTS, (request, from) => this.#isLocal(from) || this.#serve(request as Request, from))
    bus.subscribe(channel.local.id, (reply, from) => this.#replied(fromPayload(reply), from))
    // A script or worker has no sockets that could miss something.
    if (channel.local.isClient !== true)
      bus.on('gap', ({ name }) => this.#warn(`Clients of ${channel.local.name} may have missed events of ${name}`))
    bus.link.onParted = () => {
      for (const pending of this.#pending.values()) this.#await(pending, pending.reaches)
    }
    signal?.addEventListener('abort', () => {
      for (const { endpoints } of this.#namespaces.values())
        for (const one of endpoints) one.closeConnections(bus.link.clock)
    })
  }

  add(endpoint: Endpoint): void {
    const { namespace } = endpoint
    const known = this.#namespaces.get(namespace) ?? {
      endpoints: new Set(),
      unsubscribe: this.#bus.subscribe(
        namespace,
        (command, from) => this.#isLocal(from) || this.#run(namespace, command),
      ),
    }
    known.endpoints.add(endpoint)
    this.#namespaces.set(namespace, known)
  }

  remove(endpoint: Endpoint): void {
    const known = this.#namespaces.get(endpoint.namespace)
    if (!known?.endpoints.delete(endpoint) || known.endpoints.size > 0) return
    known.unsubscribe()
    this.#namespaces.delete(endpoint.namespace)
  }

  /** Runs a command on all other adapters of the namespace. */
  send(sender: Endpoint, command: Payload): void {
    try {
      this.#publish(sender.namespace, command)
    } catch (error) {
      this.#warn(`An event does not reach the other servers: ${(error as Error).message}`)
    }
    this.#run(sender.namespace, command, undefined, sender)
  }

  /** As `send`, and resolves when all servers that are still there have responded. */
  request(sender: Endpoint, command: Payload, timeoutMs: number, respond: Respond): Promise<void> {
    return new Promise((resolve, reject) => {
      const { local, members } = this.#channel
      const { link } = this.#bus
      const id = this.#requests++
      this.#publish(REQUESTS, [id, sender.namespace, command] satisfies Request)
      const getsRequest = link.receivers()
      const reaches = (member: Member): boolean => member === local || (!member.isClient && getsRequest(member.id))
      const settle = (error?: Error): void => {
        limit.cancel()
        this.#pending.delete(id)
        error ? reject(error) : resolve()
      }
      const pending = { awaited: [local, ...members].filter(reaches), reaches, respond, settle }
      const limit = new TimeLimit(link.clock, timeoutMs, () => {
        const names = pending.awaited.map(({ name }) => name).join(', ')
        settle(failure(`timeout reached after ${timeoutMs} ms while waiting for ${names}`))
      })
      this.#pending.set(id, pending)
      void this.#serve([id, sender.namespace, command], local, sender)
    })
  }

  #run(namespace: string, command: Payload, respond?: Respond, sender?: Endpoint): unknown[] {
    const results: unknown[] = []
    for (const endpoint of this.#namespaces.get(namespace)?.endpoints ?? [])
      if (endpoint !== sender) results.push(endpoint.run(fromPayload(command), respond, this.#bus.link.clock))
    return results
  }

  async #serve([id, namespace, command]: Request, from: Member, sender?: Endpoint): Promise<void> {
    const reply = (...rest: [results: unknown[], end?: true | string]): void => {
      if (sender !== undefined) return this.#replied([id, ...rest], from)
      try {
        if (!this.#channel.local.isClient) this.#publish(from.id, toPayload([id, ...rest]))
      } catch (error) {
        reply([], (error as Error).message)
      }
    }
    try {
      await Promise.all(this.#run(namespace, command, reply, sender))
      reply([], true)
    } catch (error) {
      reply([], String(error).slice(0, 1_000))
    }
  }

  #replied([id, results, end]: Reply, from: Member): void {
    const pending = this.#pending.get(id)
    if (!pending?.awaited.some(member => member.id === from.id)) return
    pending.respond(results)
    if (typeof end === 'string') pending.settle(failure(`The request has failed on ${from.name}: ${end}`))
    else if (end === true) this.#await(pending, member => member.id !== from.id)
  }

  #await(pending: Pending, isAwaited: (member: Member) => boolean): void {
    pending.awaited = pending.awaited.filter(isAwaited)
    if (pending.awaited.length === 0) pending.settle()
  }

  /** Handlers of `disconnect` still emit after the member has left. */
  #publish(subject: string, payload: Payload): void {
    if (!this.#bus.link.hasEnded) this.#bus.publish(subject, payload)
  }

  #isLocal({ id }: Member): boolean {
    return id === this.#channel.local.id
  }

  #warn(text: string): void {
    this.#warnings.emit('TRIBELINE_SOCKET_IO', text, text)
  }
}

function failure(message: string): TribelineError {
  return new TribelineError('SOCKET_IO_REQUEST', message, { retriable: true })
}
