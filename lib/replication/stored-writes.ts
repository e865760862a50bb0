import type { Clock } from '../base/runtime/runtime.js'
import { endOfTurn, held, inTime, sleep, TimeLimit } from '../base/runtime/time-limit.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { RpcChannel, RpcHandler } from '../channel/rpc/rpc-channel.js'
import type { SendReceipt } from '../channel/topic.js'
import type { Dot } from './model/stamp.js'
import type { RecordPersistence } from './record-persistence.js'
import type { PersistedCopy } from './repair/persisted-copy.js'

/** A member that could not confirm a write is asked again after this. */
const AGAIN_MS = 20
const CONFIRM_MS = 1_000
/** How long a logout without a journal waits for the first disk. It may be slow, or pass to the next process in a reload. */
const FIRST_DISK_MS = 5_000
/** The third part of a request about a logout. */
const LOGOUT = 'logout'
/** In place of an id: this member. */
const HERE = ''

/** Completes the receipt of a write that must be persisted by several members. `copies` and `timeoutMs` are those of the write. */
export type StoredReceipt = (applied: SendReceipt, copies: number | 'all', timeoutMs: number) => Promise<SendReceipt>

/** Which disks a logout waits for, unless a journal has it. */
export interface LogoutDisks {
  /** Names of the members that store the session. Undefined: all do. */
  readonly owners: readonly string[] | undefined
  /** Whether it waits for each of their disks, and not only for the first. */
  readonly awaitsEach: boolean
}

interface StoredWritesDeps {
  readonly clock: Clock
  /** Undefined if this member has no disk. It then only asks. */
  readonly persistence: RecordPersistence | undefined
  readonly copy: PersistedCopy
  members(): readonly Member[]
  isSilent(id: MemberId): boolean
  /** Whether this member has reported that its disk cannot be written. */
  hasDiskProblem(): boolean
  openRpc(handler: RpcHandler): RpcChannel
}

/** Finds out how many other members have persisted this member's writes, and responds to the same request of theirs. */
export class StoredWrites {
  readonly #deps: StoredWritesDeps
  readonly #rpc: RpcChannel
  readonly #nextStores = new Map<MemberId, Promise<boolean | undefined>>()

  constructor(deps: StoredWritesDeps) {
    this.#deps = deps
    this.#rpc = deps.openRpc(async request => {
      const [origin, seq, kind] = request as unknown[]
      if (typeof origin !== 'string' || typeof seq !== 'number') throw new Error('Not a request about a write')
      if (!(await this.#confirms({ origin, seq }, kind))) throw new Error('The writes are not persisted here')
    })
  }

  /** Runs a logout. `isStored` is undefined if it needs no database. Otherwise it waits for them, and tells whether any has it. */
  logOut<T>(
    work: () => T,
    disks: () => LogoutDisks,
  ): { readonly result: T; readonly isStored: ((receipt: SendReceipt) => Promise<boolean>) | undefined } {
    const { journaled } = this.#deps.copy
    // Beforehand, because the owners of a session that has ended may be unknown.
    const wanted = journaled.needsDatabase ? disks() : undefined
    const { result, isJournaled } = journaled.asLogout(work)
    if (wanted !== undefined) return { result, isStored: receipt => this.#isInDatabases(wanted, receipt) }
    return { result, isStored: isJournaled ? undefined : () => this.#isStoredAnywhere() }
  }

  /** Whether the holder of a shared folder has all writes of this member. It persists them at its own stop at the latest. */
  readonly isStoredByHolder = (): Promise<boolean> => this.#isConfirmedBy(this.#deps.copy.awaited.present.own, true)

  async #confirms(write: Dot, kind: unknown): Promise<boolean> {
    const { copy } = this.#deps
    if (kind === LOGOUT) return await this.#storeLogout(write)
    return copy.hasAllUpTo(write) && (kind === true ? copy.folder.isHolder : await this.#stored())
  }

  async #stored(): Promise<boolean> {
    return (await this.#deps.persistence?.stored()) === true
  }

  /** Tries again while the logout is on its way, or the previous process still has the lock. */
  async #storeLogout(write: Dot): Promise<boolean> {
    const { clock, copy, hasDiskProblem } = this.#deps
    for (const endMs = clock.monotonic() + FIRST_DISK_MS; clock.monotonic() < endMs; await sleep(clock, AGAIN_MS)) {
      if (copy.hasAllUpTo(write) && (await this.#stored())) return true
      if (hasDiskProblem()) break
    }
    return false
  }

  /** Also true if no owner with a disk responds, because a logout does not fail for a member that is unavailable. */
  async #isInDatabases({ owners, awaitsEach }: LogoutDisks, { faulty }: SendReceipt): Promise<boolean> {
    const { clock, copy, persistence, isSilent } = this.#deps
    const isOwner = (name: string): boolean => owners?.includes(name) !== false
    const hasFailed = (id: MemberId): boolean =>
      isSilent(id) || faulty.some(({ member, reason }) => member.id === id && reason !== 'deferred')
    const others = copy.awaited.withOwnDisk.filter(({ id, name }) => isOwner(name) && !hasFailed(id))
    const own = persistence !== undefined && isOwner(copy.name) ? [{ id: HERE, name: copy.name }] : []
    // In a reload, the processes of one name have one disk, and only the one with the lock can write it.
    const disks = Map.groupBy([...others, ...own], ({ name }) => name).values()
    const stores = Array.from(disks, processes => firstStore(processes.map(({ id }) => this.#storeSoon(id))))
    if (awaitsEach) await inTime(clock, Promise.all(stores), CONFIRM_MS)
    return (await firstStore(stores)) !== false
  }

  /** The logouts of one turn share a request, because there can be thousands. Undefined: the member has not responded. */
  #storeSoon(id: MemberId): Promise<boolean | undefined> {
    return this.#nextStores.getOrInsertComputed(id, async () => {
      const { clock, copy } = this.#deps
      await held(clock, endOfTurn(clock))
      this.#nextStores.delete(id)
      const { written } = copy
      if (id === HERE) return (await inTime(clock, this.#storeLogout(written), FIRST_DISK_MS)) === true
      const request = this.#rpc.request([written.origin, written.seq, LOGOUT], { to: [id], timeoutMs: FIRST_DISK_MS })
      // It rejects if this member has left.
      const reply = (await request.catch(() => undefined))?.replies[0]
      return reply && reply.error === undefined
    })
  }

  async #isStoredAnywhere(): Promise<boolean> {
    if (await this.#stored()) return true
    const { own, others } = this.#deps.copy.awaited.present
    return await this.#isConfirmedBy([...own, ...others], false)
  }

  async #isConfirmedBy(to: readonly MemberId[], mayBeLater: boolean): Promise<boolean> {
    const { origin, seq } = this.#deps.copy.written
    const options = { to, mode: 'first', timeoutMs: CONFIRM_MS } as const
    const result = await this.#rpc.request([origin, seq, mayBeLater], options).catch(() => undefined)
    return result?.replies.some(({ error }) => error === undefined) === true
  }

  readonly receipt: StoredReceipt = async (applied, copies, timeoutMs) => {
    const { clock, copy } = this.#deps
    const limit = new TimeLimit(clock, timeoutMs)
    const { origin, seq } = copy.written
    const confirmed = new Set<MemberId>()
    const ask = async (to: readonly MemberId[], mode: 'first' | 'all'): Promise<number> => {
      const request = this.#rpc.request([origin, seq], { to, mode, timeoutMs: Math.max(1, limit.leftMs) })
      // It rejects if this member has left.
      const replies = (await request.catch(() => undefined))?.replies.filter(({ error }) => error === undefined) ?? []
      for (const { member } of replies) confirmed.add(member.id)
      return replies.length
    }
    const until = async (isDone: () => Promise<boolean>): Promise<boolean> => {
      for (; limit.leftMs > 0; await sleep(clock, AGAIN_MS)) if (await isDone()) return true
      return false
    }
    // During a reload, two processes of this server have one disk. Either may have it open, and neither is a second copy.
    const { own, others } = copy.awaited.present
    const wanted = own.length > 0 ? Math.min(applied.wanted, others.length) : applied.wanted
    const isStoredHere =
      own.length > 0 ? until(async () => (await this.#stored()) || (await ask(own, 'first')) > 0) : this.#stored()
    let stored = 0
    if (applied.outcome === 'met' && wanted > 0) {
      await until(async () => {
        stored = await ask(copy.awaited.present.others, copies === 1 ? 'first' : 'all')
        return stored >= wanted
      })
    }
    const isStored = (await isStoredHere) && stored >= wanted
    limit.cancel()
    if (isStored || applied.outcome !== 'met') return { ...applied, wanted, applied: stored }
    const late = this.#deps.members().filter(({ id }) => stored < wanted && others.includes(id) && !confirmed.has(id))
    const faulty = late.map(member => ({ member, reason: 'timeout' as const }))
    return { ...applied, wanted, applied: stored, outcome: 'unknown', faulty }
  }
}

/** True as soon as one of them is. Otherwise false if one has failed, and undefined if none has responded. */
function firstStore(stores: readonly Promise<boolean | undefined>[]): Promise<boolean | undefined> {
  const last = Promise.all(stores).then(results => results.find(Boolean) ?? results.find(one => one === false))
  return Promise.race([last, ...stores.map(async store => (await store) === true || (await last))])
}
