import type { StorageHost } from '../../../state/sync/table-storage.js'
import type { Failure } from '../disk-health.js'
import { attempt } from '../files/file-errors.js'
import type { TableFiles } from './table-files.js'
import type { RoomPurpose, TableRoom } from './table-room.js'

/** The files may always exceed their table by so many bytes, and by this share, before a snapshot replaces them. */
const SURPLUS_MIN = { bytes: 1_048_576, share: 1 / 8 }

type TableShareDeps = { readonly name: string; readonly files: TableFiles; readonly room: TableRoom }

/** Decides how much of the volume the files of one table take. See "Room on the volume" in the README of the disk storage. */
export class TableShare {
  /** Whether this is a cache that has given up its files. */
  isInMemory = false
  readonly #deps: TableShareDeps
  readonly #host: StorageHost
  readonly #failure: Failure
  #journalBytes: number | undefined

  constructor(deps: TableShareDeps, host: StorageHost, failure: Failure) {
    this.#deps = deps
    this.#host = host
    this.#failure = failure
  }

  /** About the size of a snapshot. */
  get bytes(): number {
    return this.#host.table.rows.bytes
  }

  /** How large the journals may have grown with the table. They stay so for a moment if it shrinks. Throws as the file system does. */
  get journalBytes(): number {
    this.#journalBytes = Math.max(this.#journalBytes ?? this.#deps.files.journals.bytes(), 2 * this.bytes)
    return this.#journalBytes
  }

  get isFull(): boolean {
    return !this.#fits('set', 0)
  }

  /** Whether the journals could use up their room during a pause between snapshots. */
  get isTight(): boolean {
    return this.#deps.room.left('cache') < 3 * this.bytes
  }

  /** Which room the next snapshot may take. Throws the errors of the file system. */
  get snapshotPurpose(): RoomPurpose {
    if (this.#host.isCache()) return 'cache'
    return this.#deps.files.bytes() >= this.bytes ? 'loan' : 'journal'
  }

  /**
   * Whether a snapshot is worth its cost. The files may grow to twice the size of the table, so snapshots write no more than journals
   * do. With little room, they come while they still fit. Throws the errors of the file system.
   */
  get hasSurplus(): boolean {
    const { files, room } = this.#deps
    const { bytes } = this
    const roomBytes = Math.min(bytes, room.left('cache') - bytes)
    const surplusMax = Math.max(SURPLUS_MIN.bytes, SURPLUS_MIN.share * bytes, roomBytes)
    return files.bytes() - bytes > surplusMax && room.left(this.snapshotPurpose) + files.bytes('.unfinished') >= bytes
  }

  mayAppend(bytes: number, isUrgent: boolean): boolean {
    const { room } = this.#deps
    if (this.#host.isCache()) return !this.isInMemory && room.take('cache', bytes)
    return (this.#fits('journal', bytes) && room.take('loan', bytes)) || isUrgent
  }

  /** Call it now and then, once the files are read. Without a snapshot, a cache needs room for two. */
  check(): void {
    const { files, room } = this.#deps
    const [leftBytes, wantedBytes] = [room.left('cache'), 2 * this.bytes]
    const cannotBegin = (): boolean => files.bytes('.snapshot') === 0 && leftBytes + files.bytes() < wantedBytes
    this.isInMemory = false
    if (this.#host.isCache() && (leftBytes < 0 || (leftBytes < wantedBytes && attempt(cannotBegin)))) this.giveUpFiles()
    else if (this.isFull) this.#failure.report('Its volume is nearly full', 'A restart can lose new keys')
  }

  /** The files of a cache must not outlive a write that they lack, or a restart would bring the older value back. */
  giveUpFiles(): void {
    const { files, room, name } = this.#deps
    this.isInMemory = true
    if (attempt(() => files.remove()) === true) room.measure()
    const why = `Its volume is nearly full or cannot be written, so the cache ${name} is only in memory`
    this.#failure.report(why, 'Until that changes, a restart of all members empties it')
  }

  /** Journals must leave room for the snapshot that replaces them, or the files could never shrink. One under way has taken that room. */
  #fits(purpose: RoomPurpose, bytes: number): boolean {
    const { files, room } = this.#deps
    const wantedBytes = (): number => bytes + Math.max(0, this.bytes - room.loanBytes)
    if (room.left(purpose) >= wantedBytes()) return true
    room.measure()
    return room.left(purpose) + (attempt(() => files.pendingBytes()) ?? 0) >= wantedBytes() && room.left('loan') > 0
  }
}
