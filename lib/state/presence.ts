import { Emitter } from '../base/emitter.js'
import { InvalidOptionError, TribelineError } from '../base/errors.js'
import { brand } from '../base/library-copies.js'
import { ListenerGuard } from '../base/listener-guard.js'
import { onAbort } from '../base/on-abort.js'
import { checkNames } from '../base/options.js'
import { Warnings } from '../base/warnings.js'
import type { Member } from '../channel/membership/member.js'
import { decodeText, encodeText } from '../channel/wire/text.js'
import { decodeValue } from '../channel/wire/value-codec.js'
import type { Entries } from './entries/entries.js'
import { MemberEntries, type MemberEntriesDeps, type ShownEntry } from './entries/member-entries.js'

/** About what an entry takes besides its key and value. */
const ENTRY_BYTES = 1_000

/** One call of `track`, as all members see it. */
export interface PresenceEntry<T> {
  /** The member that tracks it. */
  readonly member: Member
  readonly value: T
}

/** An entry of this member. After its end, both methods do nothing. */
export interface TrackedEntry<T> {
  /** Replaces the value. Throws as `track` does, and the old value stays then. */
  update(value: T): void
  /** Removes the entry on all members. */
  end(): void
}

/** Options of `Cluster.presence`. */
export interface PresenceOptions {
  /**
   * The memory limit for this member's entries under this name, in bytes. Each counts as 1 KB plus twice its content.
   * Default 0: all names without this option share a limit that follows from the process's memory.
   */
  readonly maxBytes?: number | undefined
}

/** Options of `Presence.track`. */
export interface TrackOptions {
  /** Ends the entry when it aborts. */
  readonly signal?: AbortSignal | undefined
}

/** Events of a {@link Presence}, also for this member's entries. `list` already shows the change. */
export interface PresenceEvents<T> {
  /** An entry is new here, or its member has returned. */
  join: [key: string, entry: PresenceEntry<T>]
  /** An entry has another value. */
  update: [key: string, entry: PresenceEntry<T>, previous: T]
  /** An entry has ended, or its member is gone. */
  leave: [key: string, entry: PresenceEntry<T>]
  /** A listener threw or rejected, or a value cannot be decoded. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** The presence entries of this member have reached their memory limit. Nothing was changed. */
export class PresenceFullError extends TribelineError {
  /** For web frameworks. */
  readonly status: number = 503
  /** @internal */
  constructor(maxBytes: number) {
    const limit = `The presence entries of this member have reached their ${(maxBytes / 2 ** 20).toFixed(1)} MiB`
    super('PRESENCE_FULL', `${limit}. End unused entries, track smaller values, or raise the option maxBytes`, {
      retriable: true,
    })
  }
}

brand({ PresenceFullError })

/** The memory for a member's own entries. Several names can share it. */
export interface PresenceQuota {
  readonly maxBytes: number
  usedBytes: number
}

/**
 * Entries that last as long as their member. They are eventually consistent: each member lists those of the members that it reaches.
 *
 * @example
 * ```ts
 * const online = cluster.presence<{ user: string }>('online')
 * await online.ready
 * console.log(online.list('room:7').map(({ value }) => value.user))
 * ```
 */
export class Presence<T> extends Emitter<PresenceEvents<T>> {
  readonly #guard: ListenerGuard<PresenceEvents<T>> = new ListenerGuard(this)
  /** @internal */
  readonly stored: Entries
  readonly #entries: MemberEntries
  readonly #quota: PresenceQuota
  readonly #deps: MemberEntriesDeps
  readonly #warnings = new Warnings()
  /** Its part of the quota. */
  #usedBytes = 0
  #refusals = 0

  /** For `Cluster.presence`. @internal */
  constructor(deps: MemberEntriesDeps, quota: PresenceQuota) {
    super()
    this.#deps = deps
    this.#quota = quota
    this.#entries = new MemberEntries(deps, (key, now, before) => this.#emitChange(key, now, before))
    this.stored = this.#entries.stored
  }

  /** Resolves when this member has the entries of the others. `track` need not wait for it. */
  get ready(): Promise<void> {
    return this.stored.ready
  }

  /**
   * Adds an entry, here at once. A key can have many, also of one member. After `close`, it only warns.
   *
   * @throws {PresenceFullError} at the memory limit. Keys and values that a map refuses are refused here, too
   */
  track(key: string, value: T, options: TrackOptions = {}): TrackedEntry<T> {
    checkNames(options, ['signal'])
    const { signal } = options
    if (signal !== undefined && typeof signal?.addEventListener !== 'function')
      throw new InvalidOptionError('signal', 'an AbortSignal', signal)
    const name = this.#entries.newName(checkedKey(key))
    if (this.#entries.isClosed) this.#warnings.emit('TRIBELINE_MAP_CLOSED', 'A closed presence tracks no entry')
    let unwatch: (() => void) | undefined
    let hasEnded = signal?.aborted === true
    let usedBytes = 0
    const resize = (bytes: number): void => {
      this.#reserve(bytes - usedBytes)
      usedBytes = bytes
    }
    const end = (): void => {
      if (hasEnded) return
      hasEnded = true
      unwatch?.()
      if (this.#entries.isClosed) return
      resize(0)
      this.#entries.write(name, undefined)
    }
    const update = (next: T): void => {
      if (hasEnded || this.#entries.isClosed) return
      const bytes = this.stored.encode(key, next)
      // The row and the index each have a copy.
      resize(ENTRY_BYTES + 2 * (key.length + bytes.length))
      unwatch ??= onAbort(signal, end)
      this.#entries.write(name, bytes)
    }
    update(value)
    return { update, end }
  }

  /** The entries of a key, without those that cannot be decoded. Their order differs between members. */
  list(key: string): PresenceEntry<T>[] {
    return this.#entries.of(checkedKey(key)).flatMap(entry => this.#decoded(entry, 'list') ?? [])
  }

  /** The number of entries of a key, in constant time. It includes those that cannot be decoded. */
  count(key: string): number {
    return this.#entries.count(checkedKey(key))
  }

  /** The keys that have entries. */
  keys(): IterableIterator<string> {
    return this.#entries.keys()
  }

  /** For the status. @internal */
  counts(): { readonly entries: number; readonly refusals: number } {
    return { entries: this.#entries.size, refusals: this.#refusals }
  }

  /** For the cluster. @internal */
  memberChanged(member: Member, isPresent: boolean): void {
    this.#entries.memberChanged(member, isPresent)
  }

  /**
   * Ends this member's entries, and sends and receives nothing more. Reads still work. `Cluster.presence` then opens a new copy.
   * `Cluster.leave` calls it.
   */
  close(): void {
    if (!this.#deps.hasLeft()) this.#entries.endOwn()
    this.#entries.close()
    this.#reserve(-this.#usedBytes)
    this.#deps.closed()
  }

  #reserve(bytes: number): void {
    if (this.#quota.usedBytes + bytes > this.#quota.maxBytes) {
      this.#refusals++
      throw new PresenceFullError(this.#quota.maxBytes)
    }
    this.#quota.usedBytes += bytes
    this.#usedBytes += bytes
  }

  #decoded({ member, bytes }: ShownEntry, event: string): PresenceEntry<T> | undefined {
    try {
      return { member, value: decodeValue(bytes) as T }
    } catch (error) {
      this.#guard.failed(error, event)
      return undefined
    }
  }

  #emitChange(key: string, now: ShownEntry | undefined, before: ShownEntry | undefined): void {
    const event = now === undefined ? 'leave' : before === undefined ? 'join' : 'update'
    if (this.listenerCount(event) === 0) return
    const [entry, old] = [now, before].map(one => one && this.#decoded(one, event))
    if (entry && old) this.#guard.emit('update', key, entry, old.value)
    else if (entry) this.#guard.emit('join', key, entry)
    else if (old) this.#guard.emit('leave', key, old)
  }
}

function checkedKey(key: unknown): string {
  if (typeof key !== 'string') throw new InvalidOptionError('key', 'a string', key)
  // The key as it comes back from its bytes. Otherwise a key with half a surrogate pair would never be found.
  return /\p{Surrogate}/u.test(key) ? decodeText(encodeText(key)) : key
}
