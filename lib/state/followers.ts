import type { Clock } from '../base/runtime/runtime.js'
import { Scheduler, type Ticker } from '../base/runtime/scheduler.js'
import type { MemberId } from '../channel/membership/member.js'
import type { RemoteMaps } from './remote-maps.js'
import type { Peer } from './sync/peers.js'
import type { SharedTable } from './sync/shared-table.js'
import type { TableStorage } from './sync/table-storage.js'

const CHECK_MS = 1_000

interface FollowersDeps {
  readonly clock: Clock
  readonly localId: MemberId
  readonly storage: TableStorage
  readonly remote: RemoteMaps
  /** Whether the member has started. Until then, the application has had no chance to open its maps. */
  hasStarted(): boolean
  isOpen(name: string): boolean
  open(name: string): SharedTable
}

/**
 * Keeps a copy of each map that is in use elsewhere, if this host has files of it and none of its processes has it open. Otherwise these
 * files would miss deletes, or keep theirs from the others. See "Following" in the README.
 */
export class Followers {
  readonly #deps: FollowersDeps
  readonly #tables = new Map<string, SharedTable>()
  readonly #ticker: Ticker
  #isClosed = false

  constructor(deps: FollowersDeps) {
    this.#deps = deps
    const job = { tickMs: CHECK_MS, sleepMs: CHECK_MS, isBusy: () => false, run: () => this.#tick() }
    this.#ticker = Scheduler.of(deps.clock).add(job)
    deps.remote.onChange = () => this.#begin()
  }

  /** Call it before the application opens a name. */
  opening(name: string): void {
    this.#tables.get(name)?.close(true)
    this.#tables.delete(name)
  }

  /** Call it before the application's copy of a map closes. */
  closing(table: SharedTable): void {
    const { name, outbox, peers, stored } = table
    outbox.flush()
    const isNeeded = !peers.areAllKnown || this.#isNeeded(peers.all())
    if (this.#isClosed || stored === undefined || !isNeeded || !this.#deps.storage.has(name)) return this.#end(table)
    table.close(true)
    this.#tables.set(name, this.#deps.open(name))
  }

  close(): void {
    this.#isClosed = true
    this.#ticker.cancel()
    for (const table of this.#tables.values()) this.#end(table)
  }

  #tick(): void {
    const { localId } = this.#deps
    for (const table of this.#tables.values()) {
      // Of two followers on one host, the older one stays.
      const others = table.peers.all().filter(({ member, state }) => state.use !== 'follows' || member.id < localId)
      if (table.readiness.isReady && !this.#isNeeded(others) && table.stored?.flush() !== false) this.#end(table)
    }
    this.#begin()
  }

  #begin(): void {
    const { storage, remote, hasStarted, isOpen, open } = this.#deps
    if (this.#isClosed || !hasStarted() || storage.isHeldByPeer()) return
    for (const [name, peers] of remote.takeChanged()) {
      if (this.#tables.has(name) || isOpen(name) || !storage.has(name)) continue
      if (this.#isNeeded(peers)) this.#tables.set(name, open(name))
      else if (!peers.some(wantsStorage) && peers.some(({ member, state }) => state.use === 'none' && !member.isClient))
        storage.openedInMemory(name)
    }
  }

  #end(table: SharedTable): void {
    this.#deps.remote.reset(table.name, table.peers.all())
    this.#tables.delete(table.name)
    table.close()
  }

  #isNeeded(peers: readonly Peer[]): boolean {
    const id = this.#deps.storage.folderId()
    return peers.some(wantsStorage) && peers.every(({ state }) => state.folder !== id)
  }
}

function wantsStorage({ state: { use } }: Peer): boolean {
  return use === 'all' || use === 'cache'
}
