import type { MemberId } from '../../channel/membership/member.js'
import { journalDelta } from '../copy/journaling.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import { encodeDelta } from '../messages/delta-codec.js'
import type { FolderState, KnownMember } from '../messages/messages.js'
import { OnDisk } from '../messages/messages.js'
import type { Delta } from '../model/delta.js'
import type { DigestExchange } from './digest-exchange.js'

/** How long a start waits for a reachable holder that is still reading the folder. */
const READ_MS_MAX = 60_000
/** How long another member may claim the lock too, before it is asked again. Its last digest may be from before a takeover. */
const RIVAL_MS = 3_000

/** What this process's storage knows of the folder. */
export interface FolderAccess {
  /** Undefined while it cannot be read. */
  readonly id: string | undefined
  /** Whether it is known to have had no records when this process began. */
  readonly isEmpty?: boolean
  readonly isHolder: boolean
  /** See `FolderState`. */
  readonly hasCheckedTables?: boolean
  /** Whether this process has neither read the folder, nor given up on it. */
  readonly isPending: boolean
}

/** What the storage does for a shared folder. */
interface FolderStorage {
  /** See `LocalCopy.journal`. */
  append: LocalCopy['journal']
  /** If this process is the holder, merges what the processes of the folder have appended. Never throws. */
  mergeJournals(): void
  /** Called while this member has the lock of a folder with the same id. */
  cloned(name: string): void
}

/**
 * The members that share this member's folder (option `persist`). The one with the lock, the holder, reads and writes the
 * database for all of them. Each member says in its digests which folder it has, and whether it is the holder.
 */
export class SharedFolder {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #digestExchange: DigestExchange
  #access: (() => FolderAccess) | undefined
  #storage: FolderStorage | undefined
  #untilMs = 0
  /** What another member last said when both began to claim the lock. */
  #rival: { readonly sinceMs: number; said: FolderState | null | undefined } | undefined

  constructor(copy: LocalCopy, peers: Peers, digestExchange: DigestExchange) {
    this.#copy = copy
    this.#peers = peers
    this.#digestExchange = digestExchange
  }

  /** Call before the first digest. Without this call, the member shares no folder. `awaitMs`: how long a holder awaits other disks. */
  begin(access: () => FolderAccess, awaitMs: number, storage?: FolderStorage): void {
    this.#access = access
    this.#storage = storage
    this.#copy.journal = storage?.append
    this.#untilMs = this.#copy.now() + READ_MS_MAX + awaitMs
    this.#update(false)
  }

  /** Undefined without a shared folder, and while that cannot be read. */
  get id(): string | undefined {
    return this.#access?.().id
  }

  has({ folder }: Peer): boolean {
    return Boolean(folder) && folder?.id === this.#copy.folder?.id
  }

  isSharedWith(members: readonly MemberId[]): boolean {
    return this.#peers.present().some(peer => this.has(peer) && members.includes(peer.id))
  }

  /** Whether a member shares the folder, or has sent no digest yet. */
  mayHave(peer: Peer): boolean {
    return this.has(peer) || this.#isUnknown(peer)
  }

  get isHolder(): boolean {
    return this.#access?.().isHolder === true
  }

  /** See `FolderState`. */
  get hasCheckedTables(): boolean {
    return this.#access?.().hasCheckedTables === true
  }

  /** The other member that has the lock, if it is present. */
  get holder(): Peer | undefined {
    return this.#peers.present().find(peer => this.has(peer) && peer.folder?.isHolder)
  }

  /** A holder sends no digest until it has read the folder. */
  get mayBeHeldByPeer(): boolean {
    return this.holder !== undefined || this.#peers.present().some(peer => this.#isUnknown(peer))
  }

  /** Whether the start must wait. A member of the folder that has started has its records, and has awaited the other disks. */
  get delaysStart(): boolean {
    if (this.#copy.ready || this.#access?.().isPending !== true || this.#copy.now() >= this.#untilMs) return false
    return !this.hasStartedPeer
  }

  get hasStartedPeer(): boolean {
    return this.#peers.ready().some(peer => this.has(peer) && peer.folder?.hasStarted)
  }

  /** Whether the holder has ended, and no process has read the folder since. It may have writes that no running member has. */
  get awaitsTakeover(): boolean {
    return this.#access?.().isPending === true && this.holder === undefined
  }

  mergeJournals(): void {
    this.#storage?.mergeJournals()
  }

  /**
   * Journals a delta from outside the folder, before it is acknowledged. Returns false if it must not be: a client has no folder, so
   * only the acknowledgement tells it that its logout is stored.
   */
  journalReceived(delta: Delta, from: MemberId, encoded: readonly Uint8Array[] | undefined): boolean {
    if (!this.mustJournal(from)) return true
    return journalDelta(this.#copy, delta, encoded ?? encodeDelta(delta)) || this.#peers.get(from) !== undefined
  }

  /** Whether this process has a journal, and the sender of a delta has none in the same folder. */
  mustJournal(from: MemberId): boolean {
    if (this.#copy.journal === undefined) return false
    const peer = this.#peers.get(from)
    return peer === undefined || !this.has(peer)
  }

  /** Whether another member that is present, or this one, has the folder of this peer. One without a digest needs no successor. */
  isSucceeded(peer: Peer): boolean {
    const id = peer.folder?.id
    if (id === undefined) return this.#isUnknown(peer)
    return this.has(peer) || this.#peers.present().some(other => other !== peer && other.folder?.id === id)
  }

  /** The members as a header on disk lists them. The next start must await only those that are known to have another disk. */
  inHeader(members: readonly KnownMember[]): KnownMember[] {
    return members.flatMap(member => {
      const peer = this.#peers.get(member.id)!
      if (peer.present && this.#isUnknown(peer)) return []
      return { ...member, gone: member.gone || this.has(peer), ...(peer.folder && { folder: peer.folder.id }) }
    })
  }

  /** How many members `inHeader` leaves out. */
  get unknown(): number {
    return this.#access === undefined ? 0 : this.#peers.present().filter(peer => this.#isUnknown(peer)).length
  }

  tick(hasStarted: boolean): void {
    if (this.#access === undefined) return
    if (this.#update(hasStarted)) this.#copy.env.send('all', this.#digestExchange.digestMessage())
    // Heartbeats do not show that the digest with such news was lost.
    const lacksNews = this.delaysStart || (this.#copy.folder?.isHolder === false && this.holder === undefined)
    for (const peer of this.#peers.present())
      if (this.#isUnknown(peer) || (lacksNews && this.has(peer))) this.#digestExchange.ask(peer)
    this.#noticeClone()
  }

  /** One folder has one lock. If two members keep one each, the folder was copied with its id. */
  #noticeClone(): void {
    const other = this.#copy.folder?.isHolder === true ? this.holder : undefined
    const now = this.#copy.now()
    this.#rival = other && (this.#rival ?? { sinceMs: now, said: other.folder })
    if (other === undefined || this.#rival === undefined) return
    if (now - this.#rival.sinceMs < RIVAL_MS) this.#rival.said = other.folder
    else if (other.folder === this.#rival.said) this.#digestExchange.ask(other)
    else this.#storage?.cloned(other.name)
  }

  #isUnknown(peer: Peer): boolean {
    return this.#access !== undefined && peer.folder === undefined
  }

  /** Returns whether something has changed. */
  #update(hasStarted: boolean): boolean {
    const { id, isEmpty, isHolder, hasCheckedTables = false } = this.#access!()
    const before = this.#copy.folder
    const own = isHolder ? OnDisk.any : isEmpty === true && id === undefined ? OnDisk.nothing : OnDisk.earlier
    this.#copy.onDisk = Math.max(this.#copy.onDisk, own)
    if (id === undefined) return false
    this.#copy.folder = { id, isHolder, hasStarted, hasCheckedTables }
    if (before?.id !== id || before.isHolder !== isHolder) return true
    return before.hasStarted !== hasStarted || before.hasCheckedTables !== hasCheckedTables
  }
}
