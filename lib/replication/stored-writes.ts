import type { Clock } from '../base/runtime/runtime.js'
import { sleep, TimeLimit } from '../base/runtime/time-limit.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { RpcChannel, RpcHandler } from '../channel/rpc/rpc-channel.js'
import type { SendReceipt } from '../channel/topic.js'
import type { RecordPersistence } from './record-persistence.js'
import type { PersistedCopy } from './repair/persisted-copy.js'

/** A member that could not confirm a write is asked again after this. */
const AGAIN_MS = 20
const CONFIRM_MS = 1_000

/** Completes the receipt of a write that must be persisted by several members. `copies` and `timeoutMs` are those of the write. */
export type StoredReceipt = (applied: SendReceipt, copies: number | 'all', timeoutMs: number) => Promise<SendReceipt>

interface StoredWritesDeps {
  readonly clock: Clock
  readonly persistence: RecordPersistence
  readonly copy: PersistedCopy
  members(): readonly Member[]
  openRpc(handler: RpcHandler): RpcChannel
}

/** Finds out how many other members have persisted this member's writes, and responds to the same request of theirs. */
export class StoredWrites {
  readonly #deps: StoredWritesDeps
  readonly #rpc: RpcChannel

  constructor(deps: StoredWritesDeps) {
    this.#deps = deps
    this.#rpc = deps.openRpc(async request => {
      const [origin, seq, mayBeLater] = request as unknown[]
      if (typeof origin !== 'string' || typeof seq !== 'number') throw new Error('Not a request about a write')
      if (!deps.copy.hasAllUpTo({ origin, seq })) throw new Error('Some writes are not here')
      const isStored = mayBeLater === true ? deps.copy.folder.isHolder : await deps.persistence.stored()
      if (!isStored) throw new Error('Writes are not persisted at present')
    })
  }

  /** Runs a logout. `isStored` is undefined if the journal has it. Otherwise it asks whether any database has it. */
  logOut<T>(work: () => T): { readonly result: T; readonly isStored: (() => Promise<boolean>) | undefined } {
    const { result, isJournaled } = this.#deps.copy.journaled.asLogout(work)
    return { result, isStored: isJournaled ? undefined : () => this.#isStoredAnywhere() }
  }

  /** Whether the holder of a shared folder has all writes of this member. It persists them at its own stop at the latest. */
  readonly isStoredByHolder = (): Promise<boolean> => this.#isConfirmedBy(this.#deps.copy.awaited.present.own, true)

  async #isStoredAnywhere(): Promise<boolean> {
    if (await this.#deps.persistence.stored()) return true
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
    const { clock, persistence, copy } = this.#deps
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
      own.length > 0
        ? until(async () => (await persistence.stored()) || (await ask(own, 'first')) > 0)
        : persistence.stored()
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
