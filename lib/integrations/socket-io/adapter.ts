import { Adapter, type BroadcastFlags, type BroadcastOptions, type Room } from 'socket.io-adapter'
import type { Clock } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import { warn } from '../../base/warnings.js'
import { CustomParser, type Packed } from './custom-parser.js'
import { toPayload } from './payload.js'
import type { Endpoint, Respond } from './relay.js'
import type { RelayStart } from './relay-start.js'

/** Sockets in one reply, so that it stays far below the largest message. */
const SOCKETS_MAX = 500
/** How long a connection gets to send its last events when the member stops. */
const CLOSE_MS = 1_000

type Target = [rooms: Room[], except: Room[], flags: BroadcastFlags]
type Command =
  | [kind: 'broadcast', target: Target, ...packet: Packed<object>]
  | [kind: 'join' | 'leave', target: Target, rooms: Room[]]
  | [kind: 'disconnect', target: Target, close: boolean]
  | [kind: 'fetch', target: Target, onlyIds?: true]
  | [kind: 'serverSideEmit', packet: unknown[]]
  | [kind: 'rooms' | 'count']

/** A connection of Engine.IO. */
interface Connection {
  readonly transport?: { readonly name?: string }
  close(discard?: boolean): void
}

/** The adapter of one namespace. It acts on its own sockets within each call, as Socket.IO's default adapter does. */
export class TribelineAdapter extends Adapter {
  readonly #start: RelayStart
  readonly #timeoutMs: number
  readonly #endpoint: Endpoint
  /** Undefined with Socket.IO's own parser. */
  readonly #parser: CustomParser | undefined
  /** Socket.IO calls `serverCount` right after `broadcastWithAck`, and awaits as many counts of clients. It gets one for all servers. */
  #isAfterBroadcast = false

  constructor(nsp: { readonly name: string }, start: RelayStart, timeoutMs: number) {
    super(nsp)
    this.#start = start
    this.#timeoutMs = timeoutMs
    const { parser, connectionStateRecovery } = this.nsp.server.opts ?? {}
    this.#parser = parser ? new CustomParser(parser, nsp.name) : undefined
    if (connectionStateRecovery && nsp.name === '/') {
      const effect = 'Clients reconnect as new sockets, without their rooms and the events that they missed'
      warn('TRIBELINE_SOCKET_IO', `This adapter has no connectionStateRecovery. ${effect}. Remove that option`)
    }
    this.#endpoint = {
      namespace: nsp.name,
      run: (command, respond, clock) => this.#run(command as Command, respond, clock),
      closeConnections: clock => nsp.name === '/' && this.#closeConnections(clock),
    }
    start.add(this.#endpoint)
  }

  override close(): void {
    this.#start.remove(this.#endpoint)
  }

  override broadcast(packet: object, options: BroadcastOptions): void {
    this.#send(this.#broadcastOf(packet, options), options)
    super.broadcast(packet, options)
  }

  override broadcastWithAck(
    packet: object,
    options: BroadcastOptions,
    counted: (clients: number) => void,
    ack: (response: unknown) => void,
  ): void {
    let clients = 0
    const respond: Respond = responses => {
      clients += responses.length
      for (const response of responses as Packed<unknown>[])
        ack(this.#parser ? this.#parser.unpackResponse(...response) : response[0])
    }
    const others = this.#request(this.#broadcastOf(packet, options), respond, options)
    super.broadcastWithAck(packet, options, count => (clients += count), ack)
    // Socket.IO has a timeout of its own for a failure.
    others.then(
      () => counted(clients),
      () => {},
    )
    this.#isAfterBroadcast = true
  }

  override async serverCount(): Promise<number> {
    if (!this.#isAfterBroadcast) return 1 + (await this.#collect(['count'])).length
    this.#isAfterBroadcast = false
    return 1
  }

  override async fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    return (
      await Promise.all([super.fetchSockets(options), this.#collect(['fetch', targetOf(options)], options)])
    ).flat()
  }

  /** For `allSockets`. Socket.IO does not pass the flag `local` on, so it always asks all servers. */
  override async sockets(rooms: Set<Room>): Promise<Set<string>> {
    const [own, others] = await Promise.all([super.sockets(rooms), this.#collect(['fetch', targetOf({ rooms }), true])])
    return new Set([...own, ...(others as { id: string }[]).map(({ id }) => id)])
  }

  /** The rooms of all servers. */
  async allRooms(): Promise<Set<Room>> {
    return new Set([...this.rooms.keys(), ...((await this.#collect(['rooms'])) as Room[])])
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): void {
    this.#send(['join', targetOf(options), rooms], options)
    super.addSockets(options, rooms)
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): void {
    this.#send(['leave', targetOf(options), rooms], options)
    super.delSockets(options, rooms)
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): void {
    this.#send(['disconnect', targetOf(options), close], options)
    super.disconnectSockets(options, close)
  }

  override serverSideEmit(packet: unknown[]): void {
    const ack = packet.at(-1)
    if (typeof ack !== 'function') return this.#send(['serverSideEmit', packet])
    const responses: unknown[] = []
    const respond: Respond = some => responses.push(...(some as unknown[][]).map(([response]) => response))
    this.#request(['serverSideEmit', packet.slice(0, -1)], respond).then(
      () => ack(null, responses),
      error => ack(error, responses),
    )
  }

  #broadcastOf(packet: object, options: BroadcastOptions): Command {
    const packed = this.#parser && !options.flags?.local ? (this.#parser.pack(packet) as Packed<object>) : undefined
    return packed ? ['broadcast', targetOf(options), ...packed] : ['broadcast', targetOf(options), packet]
  }

  /** Unlike after `disconnect`, clients reconnect by themselves. The engine also has those that are in no namespace yet. */
  #closeConnections(clock: Clock): void {
    const connections = (): Connection[] => Object.values(this.nsp.server.engine?.clients ?? {})
    // An orderly close would wait for the client's next poll, which the server no longer accepts.
    for (const connection of connections()) connection.close(connection.transport?.name === 'polling')
    clock.setTimer(CLOSE_MS, () => {
      for (const connection of connections()) connection.close(true)
    })
  }

  #send(command: Command, options?: BroadcastOptions): void {
    if (options?.flags?.local) return
    const payload = toPayload(command)
    this.#start.with(relay => relay.send(this.#endpoint, payload))
  }

  #request(command: Command, respond: Respond, options?: BroadcastOptions): Promise<void> {
    if (options?.flags?.local) return Promise.resolve()
    const [payload, timeoutMs] = [toPayload(command), options?.flags?.timeout ?? this.#timeoutMs]
    return new Promise((resolve, reject) =>
      this.#start.with(relay => resolve(relay.request(this.#endpoint, payload, timeoutMs, respond)), reject),
    )
  }

  async #collect(command: Command, options?: BroadcastOptions): Promise<unknown[]> {
    const parts: unknown[][] = []
    await this.#request(command, part => parts.push(part), options)
    return parts.flat()
  }

  /** A later release may send other kinds, which are ignored. */
  #run(command: Command, respond: Respond | undefined, clock: Clock): unknown {
    switch (command[0]) {
      case 'broadcast': {
        const [, target, ...packed] = command
        const packet = this.#parser?.unpack(...packed) ?? packed[0]
        if (respond === undefined) return super.broadcast(packet, optionsOf(target))
        return this.#broadcastForOther(packet, optionsOf(target), respond, clock)
      }
      case 'serverSideEmit':
        if (respond === undefined) return this.nsp._onServerSideEmit(command[1])
        return acknowledged(respond, listed, ack => this.nsp._onServerSideEmit([...command[1], ack]))
      case 'join':
        return super.addSockets(optionsOf(command[1]), command[2])
      case 'leave':
        return super.delSockets(optionsOf(command[1]), command[2])
      case 'disconnect':
        return super.disconnectSockets(optionsOf(command[1]), command[2])
      case 'fetch':
        return super.fetchSockets(optionsOf(command[1])).then(sockets => {
          const shown = command[2] === true ? ({ id }: { id: string }) => ({ id }) : detailsOf
          while (sockets.length > 0) respond?.(sockets.splice(0, SOCKETS_MAX).map(shown))
        })
      case 'rooms':
        return respond?.([...this.rooms.keys()])
      case 'count':
        return respond?.([1])
    }
  }

  /** Socket.IO forgets unanswered acknowledgements only on the server that has asked, so the others must do it themselves. */
  #broadcastForOther(
    packet: { id?: number },
    options: BroadcastOptions,
    respond: Respond,
    clock: Clock,
  ): Promise<void> {
    const limit = new TimeLimit(clock, options.flags?.timeout ?? this.#timeoutMs, () => {
      for (const socket of this.nsp.sockets.values()) socket.acks.delete(packet.id)
    })
    const pack = (response: unknown): unknown[] =>
      this.#parser && response !== undefined ? this.#parser.packResponse(response) : listed(response)
    const send: Parameters<typeof acknowledged>[2] = (ack, expect) =>
      super.broadcastWithAck(packet, options, expect, ack)
    return acknowledged(respond, pack, send).finally(() => limit.cancel())
  }
}

/** Passes acknowledgements on, and resolves after the first, or after as many as `expect` says. */
function acknowledged(
  respond: Respond,
  pack: (response: unknown) => unknown[],
  send: (ack: (response?: unknown) => void, expect: (count: number) => void) => void,
): Promise<void> {
  return new Promise(resolve => {
    let missing = 1
    const expect = (count: number): void => {
      missing = count
      if (missing === 0) resolve()
    }
    send(response => {
      if (missing === 0) return
      respond([pack(response)])
      expect(missing - 1)
    }, expect)
  })
}

/** JSON has no undefined. */
function listed(response: unknown): unknown[] {
  return response === undefined ? [] : [response]
}

function targetOf({ rooms, except, flags = {} }: BroadcastOptions): Target {
  return [[...rooms], [...(except ?? [])], flags]
}

function optionsOf([rooms, except, flags]: Target): BroadcastOptions {
  return { rooms: new Set(rooms), except: new Set(except), flags }
}

/** Session middleware that is given the handshake as its request adds the store to it. */
function detailsOf({
  id,
  handshake,
  rooms,
  data,
}: {
  id: string
  handshake: object
  rooms: Set<Room>
  data: unknown
}): object {
  return { id, handshake: { ...handshake, sessionStore: undefined }, rooms: [...rooms], data }
}
