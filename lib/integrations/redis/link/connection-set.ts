import type { Endpoint } from '../clients/redis-client.js'
import { Connection, type ConnectionDeps } from './connection.js'

/** At most one connection for each server. */
export class ConnectionSet {
  readonly #deps: ConnectionDeps
  readonly #connections = new Map<string, Connection>()
  #isClosed = false

  constructor(deps: ConnectionDeps) {
    this.#deps = deps
  }

  get all(): Connection[] {
    return [...this.#connections.values()]
  }

  /** The connection to a server. It is opened at the first call. */
  to(endpoint: Endpoint): Connection {
    let connection = this.#connections.get(endpoint.name)
    if (connection === undefined) {
      connection = new Connection(endpoint, this.#deps)
      if (this.#isClosed) connection.close()
      else this.#connections.set(endpoint.name, connection)
    }
    return connection
  }

  /** Closes the connections to all other servers. */
  retain(endpoints: readonly Endpoint[]): void {
    const names = new Set(endpoints.map(({ name }) => name))
    for (const [name, connection] of this.#connections) {
      if (names.has(name)) continue
      this.#connections.delete(name)
      connection.close()
    }
  }

  /** Connects to exactly these servers. */
  set(endpoints: readonly Endpoint[]): void {
    this.retain(endpoints)
    for (const endpoint of endpoints) this.to(endpoint)
  }

  /** Allows connections again after `close`. */
  open(): void {
    this.#isClosed = false
  }

  close(): void {
    this.#isClosed = true
    this.retain([])
  }
}
