import { LRUCache } from 'lru-cache'
import { QueueMap } from '../../base/collections/queue-map.js'
import { upTo } from '../../base/collections/up-to.js'
import type { Move } from './plan.js'

/** A client counts for this long after its last request, and is not moved again for as long. */
const MINUTE_MS = 60_000
/** A client that came back after a move is left alone for this long. */
const STAYS_MS = 600_000
/** How long requests may arrive here that a browser sent before it knew of the move. */
const UNDER_WAY_MS = 10_000
/** More clients than this are not counted. */
const CLIENTS_MAX = 100_000
const LEFT_MAX = 10_000

interface Client {
  usedMs: number
  /** It is not moved before this time. */
  staysUntilMs: number
}

interface Left {
  readonly to: string
  readonly atMs: number
  /** Whether this server sent it there. Otherwise the load balancer did. */
  readonly isMoved: boolean
}

/** Callbacks by which {@link Clients} reports that a client has changed its server. */
interface ClientNews {
  /** The client with this session was sent to `server`, and counts there from now on. */
  sent(id: string, server: string): void
  /** The client came here from `server`, and does not count there any more. */
  arrived(id: string, server: string): void
  /** The client was sent to `server`, but its next request came here. */
  returned(server: string): void
}

/** The clients that use this server, by the ids of their sessions. Decides which of them go to another server. */
export class Clients {
  readonly #own: string
  readonly #news: ClientNews
  /** Ordered by last request, oldest first. */
  readonly #here = new QueueMap<string, Client>()
  readonly #left = new LRUCache<string, Left>(upTo(LEFT_MAX))
  #wanted: { readonly to: string; clients: number }[] = []

  constructor(own: string, news: ClientNews) {
    this.#own = own
    this.#news = news
  }

  /** How many clients used this server in the last minute. Forgets the others. */
  count(nowMs: number): number {
    for (const [id, { usedMs }] of this.#here) {
      if (usedMs > nowMs - MINUTE_MS) break
      this.#here.delete(id)
    }
    return this.#here.size
  }

  /** From now on, so many clients should move. Replaces what was wanted before. */
  want(moves: readonly Move[]): void {
    this.#wanted = moves.map(({ to, clients }) => ({ to, clients }))
  }

  /**
   * Notes a request. `route`: the server that the client's cookie names. Returns the server to which the client should go:
   * this one, unless the client was moved a moment ago.
   */
  use(id: string, route: string | undefined, nowMs: number): string {
    const left = this.#left.get(id)
    if (left !== undefined && route === this.#own && nowMs - left.atMs < UNDER_WAY_MS) return left.to
    const known = this.#here.get(id)
    const client = known ?? { usedMs: nowMs, staysUntilMs: 0 }
    if (left !== undefined) {
      this.#left.delete(id)
      // Later, the other server may have had an outage of its own, and its clients went elsewhere for a moment.
      if (nowMs - left.atMs < MINUTE_MS) {
        client.staysUntilMs = nowMs + (left.isMoved ? STAYS_MS : MINUTE_MS)
        if (left.isMoved && route === left.to) this.#news.returned(left.to)
      }
    }
    if (route !== undefined && route !== this.#own) {
      client.staysUntilMs = Math.max(client.staysUntilMs, nowMs + MINUTE_MS)
      // Of parallel requests, only the first one reports it.
      if (known === undefined) this.#news.arrived(id, route)
    }
    this.#note(id, client, nowMs)
    return this.#own
  }

  /**
   * Sends the client to another server if one should get more. `route`: as in {@link use}. Only clients whose cookie names
   * this server are moved. Others may keep no cookies, or have just come.
   */
  move(id: string, route: string | undefined, nowMs: number): boolean {
    if (route !== this.#own || this.#left.has(id) || (this.#here.get(id)?.staysUntilMs ?? 0) > nowMs) return false
    const wanted = this.#wanted.find(({ clients }) => clients > 0)
    if (wanted === undefined) return false
    wanted.clients--
    this.#here.delete(id)
    this.#left.set(id, { to: wanted.to, atMs: nowMs, isMoved: true })
    this.#news.sent(id, wanted.to)
    return true
  }

  /** Another server has sent the client here. */
  expect(id: string, nowMs: number): void {
    this.#left.delete(id)
    this.#note(id, { usedMs: nowMs, staysUntilMs: nowMs + MINUTE_MS }, nowMs)
  }

  /** The client uses `server` now, without having been sent there. */
  forget(id: string, server: string, nowMs: number): void {
    if (this.#here.delete(id)) this.#left.set(id, { to: server, atMs: nowMs, isMoved: false })
  }

  rename(id: string, newId: string): void {
    const client = this.#here.get(id)
    if (client === undefined) return
    this.#here.delete(id)
    this.#here.set(newId, client)
  }

  /** A server is gone. Clients that were sent to it can come back at any time. */
  lose(server: string): void {
    this.#wanted = this.#wanted.filter(({ to }) => to !== server)
    for (const [id, { to }] of [...this.#left.entries()]) if (to === server) this.#left.delete(id)
  }

  #note(id: string, client: Client, nowMs: number): void {
    client.usedMs = nowMs
    this.#here.delete(id)
    this.#here.set(id, client)
    if (this.#here.size > CLIENTS_MAX) this.#here.delete(this.#here.oldest() as string)
  }
}
