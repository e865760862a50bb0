import { SessionUnavailableError } from '../../../base/errors.js'
import { warn } from '../../../base/warnings.js'
import { digestOf } from '../../../sessions/session/ids/history-table.js'
import type { Session } from '../../../sessions/session/session.js'
import { invalidationWrites } from '../../../sessions/session/session-invalidation.js'
import type { ViewOptions } from '../../../sessions/session/session-manager.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { pausedTooOften, untilFresh } from '../../requests/after-wait.js'
import type { DerivedLogins } from '../../requests/commit/derived-logins.js'
import type { HttpSessions } from '../../requests/http-sessions.js'
import { storedCookieOf } from '../stored-cookie.js'
import { BackgroundPass, type Finding, GRACE_MS, pause } from './background-pass.js'
import { MIGRATED, markIn, matchOld, type OldData, oldDataOf, setMark, stateOf, UNUSED } from './copies.js'
import { FollowUps } from './follow-ups.js'
import { type MigrationStatus, Migrations, type MigrationsDeps, type RunningMigration } from './migrations.js'
import { OldStore } from './old-store.js'
import { type MigrateOptions, missingLifetime } from './options.js'
import { longerTimeout, type OwnTimeouts } from './timeouts.js'

/** How often a copy is compared if the session keeps changing. */
const ROUNDS_MAX = 5
/** Above the first share of a member's limits, the pass copies no idle sessions. Above the second, it drops their copies. */
const [COPY_BELOW, DROP_ABOVE] = [0.75, 0.9]

type Reader = 'request' | 'pass'

/** The sessions of the application that migrates. */
interface Application {
  readonly sessions: HttpSessions
  readonly logins: DerivedLogins
  readonly prefix: string
  readonly timeouts: OwnTimeouts
  readonly view: ViewOptions | undefined
  /** A session that is not stored yet. */
  create(id: string): Session
}

/**
 * Keeps the sessions of one application in its old store and in the cluster. All ids are those of the cluster, with the prefix.
 *
 * Requests write the old store first. So that store is never behind, and in step 1 the cluster's copy can always be made to match it.
 */
export class Migration implements RunningMigration {
  readonly tag: string
  readonly options: MigrateOptions
  readonly followUps: FollowUps
  readonly #app: Application
  readonly #deps: MigrationsDeps
  readonly #old: OldStore
  readonly #pass: BackgroundPass | undefined
  readonly #migrations: Migrations
  #hasCheckedTimeouts = false

  private constructor(options: MigrateOptions, app: Application, migrations: Migrations) {
    const [{ prefix }, { deps }, { ids }] = [app, migrations, options]
    this.#migrations = migrations
    this.tag = tagOf(prefix)
    this.options = { ...options }
    this.#app = app
    this.#deps = deps
    this.#old = new OldStore(options.store, deps.clock)
    this.followUps = new FollowUps({
      ...deps,
      sessions: app.sessions.manager,
      tag: this.tag,
      write: (id, known) => this.#writeStored(id, known),
      delete: id => this.delete(id),
    })
    const listOld = async () => (ids === undefined ? await this.#old.ids() : ids ? await ids() : undefined)
    if (options.read === 'store' && deps.channel.local.isClient !== true)
      this.#pass = new BackgroundPass({
        ...deps,
        sessions: app.sessions.manager,
        prefix,
        listOld,
        check: id => this.#check(id),
      })
  }

  /** A middleware, its `upgradeSession` and a `TribelineStore` with the same options share one migration. */
  static start(options: MigrateOptions, app: Application): Migration {
    const migrations = Migrations.of(app.sessions.manager)
    const { deps, running } = migrations
    const known = running.find(
      ({ tag, options: { store, read } }) =>
        tag === tagOf(app.prefix) && store === options.store && read === options.read,
    )
    if (known !== undefined) return known as Migration
    const migration = new Migration(options, app, migrations)
    running.push(migration)
    deps.channel.group.kick()
    return migration
  }

  /** Loads a session as the option `read` says, and returns the cluster's copy. That counts as an access of the copy. */
  async load(id: string): Promise<Session | undefined> {
    const view = this.options.read === 'store' ? await this.#refresh(id, 'request') : await this.#use(id)
    if (view !== undefined) this.checkTimeouts(storedCookieOf(view)?.lifetimeMs)
    if (!this.#app.sessions.manager.isPassive(id)) view?.touch()
    return view
  }

  /** Warns once if sessions with such a cookie may last longer than in the old store. */
  checkTimeouts(maxAgeMs: number | null | undefined): void {
    if (this.#hasCheckedTimeouts) return
    this.#hasCheckedTimeouts = true
    const text = longerTimeout(
      this.options.store,
      this.#app.timeouts,
      maxAgeMs ? Math.round(maxAgeMs / 1_000) : undefined,
    )
    if (text !== undefined) warn('TRIBELINE_MIGRATION_TIMEOUT', text)
  }

  /** Call it for a new session. */
  claim(view: Session): void {
    if (!view.isReadOnly) setMark(view, this.tag)
  }

  /** Writes a view to the old store, unless its session has ended. Commit it afterwards. */
  async write(view: Session): Promise<void> {
    const { sessions, timeouts } = this.#app
    if (view.isReadOnly || this.#hasEnded(view)) return
    if (timeouts.ttl === undefined && storedCookieOf(view)?.lifetimeMs === null) throw missingLifetime()
    const [id, state] = [view.id, stateOf(view)]
    await this.#old.set(this.#sidOf(id), oldDataOf(view, sessions.manager), view.key === undefined)
    // A logout on another member may have come before this write. A cached copy does not show that.
    if (view.key !== undefined) await sessions.manager.peek(id)
    if (this.#hasEnded(view)) await this.delete(id)
    else this.#mark(view, state)
  }

  /** Call it if the commit after {@link write} has failed. The old store must not keep a login or a value that was refused. */
  async undo(view: Session, error: unknown): Promise<void> {
    if (isTemporary(error)) return
    await (view.key === undefined ? this.delete(view.id) : this.#writeStored(view.id)).catch(() => {})
  }

  async touch(view: Session): Promise<void> {
    await this.#old.touch(this.#sidOf(view.id), oldDataOf(view, this.#app.sessions.manager))
  }

  async delete(id: string): Promise<void> {
    if (id.startsWith(this.#app.prefix)) await this.#old.destroy(this.#sidOf(id))
  }

  clear(): Promise<void> {
    return this.#old.clear()
  }

  status(): MigrationStatus {
    const problem = this.#old.problem ?? this.#pass?.problem
    return { prefix: this.#app.prefix, read: this.options.read, lastFullPass: this.#pass?.last, problem }
  }

  #sidOf(id: string): string {
    return id.slice(this.#app.prefix.length)
  }

  /** The record of a view can also be gone because another member's copy of the same session has replaced it. */
  #hasEnded(view: Session): boolean {
    const { sessions } = this.#app
    return view.isInvalidated || sessions.isOutdated(sessions.manager.find(view.id) ?? view)
  }

  #mark(view: Session, state: string, isUsed = true): void {
    setMark(view, this.tag, state, this.#deps.random.uint32().toString(36), ...(isUsed ? [] : [UNUSED]))
  }

  /** As {@link #find}, for a request in step 2. */
  async #use(id: string): Promise<Session | undefined> {
    const view = await this.#find(id)
    if (view === undefined || !isUnused(view)) return view
    this.#mark(view, stateOf(view))
    await this.#app.sessions.manager.commit(view, { detect: 'set' })
    return await this.#find(id)
  }

  async #writeStored(id: string, known?: string): Promise<void> {
    const view = this.#app.sessions.manager.find(id, this.#app.view)
    if (view !== undefined && stateOf(view) !== known) await this.write(view)
  }

  /** Rejects if this member cannot tell whether the session exists. */
  async #find(id: string): Promise<Session | undefined> {
    const { sessions, view } = this.#app
    if (!(await untilFresh(sessions))) throw pausedTooOften()
    if (sessions.isUnknown(id)) await sessions.manager.peek(id)
    if (sessions.isUnknown(id)) throw new SessionUnavailableError()
    return sessions.manager.find(id, view)
  }

  async #readOld(id: string, by: Reader): Promise<OldData | undefined> {
    const sid = this.#sidOf(id)
    const data = await (by === 'pass' ? this.#old.getOrSkip(sid) : this.#old.get(sid))
    return this.followUps.isDeleting(id) ? undefined : data
  }

  /** For the background pass. A copy that matches is not written, so it does not live longer. */
  async #check(id: string): Promise<Finding> {
    const { sessions, timeouts } = this.#app
    if ((await sessions.manager.peek(id)) === 'stale') throw new SessionUnavailableError()
    const view = await this.#find(id)
    if (view === undefined) {
      if ((await this.#migrations.fullness()) < COPY_BELOW) return findingOf(await this.#refresh(id, 'pass'))
      return (await this.#readOld(id, 'pass')) === undefined ? 'absent' : 'no room'
    }
    if (isUnused(view) && this.#deps.fullness() > DROP_ABOVE) {
      await view.invalidate({ why: 'expired' })
      return 'no room'
    }
    const data = await this.#readOld(id, 'pass')
    const isOwn = markIn(view.reserved(MIGRATED))[0] === this.tag
    if (data === undefined ? !isOwn : isOwn && !matchOld(view, data, sessions.manager, timeouts)) {
      this.#dropOthers(id, view)
      return isOwn ? findingOf(view) : 'absent'
    }
    if (view.idleMs < 10 * GRACE_MS) await pause(this.#deps.clock, GRACE_MS)
    return findingOf(await this.#refresh(id, 'pass'))
  }

  /**
   * Makes the copy match the old store. That can overwrite a write or a logout that is on its way from another member. But the old
   * store has those already, so each change of the copy is followed by another comparison.
   */
  async #refresh(id: string, by: Reader): Promise<Session | undefined> {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const before = versionOf(await this.#find(id))
      const data = await this.#readOld(id, by)
      await this.#find(id)
      const view = this.#app.sessions.manager.find(id, this.#app.view)
      if (versionOf(view) !== before) continue
      const written = data === undefined ? view?.invalidate({ why: 'expired' }) : this.#copy(id, view, data, by)
      if (written === undefined) break
      await written
    }
    return await this.#find(id)
  }

  #copy(id: string, found: Session | undefined, data: OldData, by: Reader): Promise<unknown> | undefined {
    const { create, logins, sessions, timeouts } = this.#app
    this.#dropOthers(id, found)
    const view = found ?? create(id)
    const formerUser = logins.namedIn(view.pendingDelta)
    const wasUsed = found !== undefined && !isUnused(found)
    const isMarked = view.reserved(MIGRATED) !== undefined && (wasUsed || by === 'pass')
    if (!matchOld(view, data, sessions.manager, timeouts) && isMarked) return undefined
    const user = logins.namedIn(view.pendingDelta)
    // The user has logged in on a server of step 0, so no limit may refuse that now.
    if (user !== formerUser) view.principal = user
    this.#mark(view, stateOf(view), wasUsed || by === 'request')
    return sessions.manager.commit(view, { storeEmpty: true, detect: 'set', merge: 'attribute' })
  }

  /** Removes a copy that has expired, or that is hidden because two members have copied the session at the same moment. */
  #dropOthers(id: string, view: Session | undefined): void {
    const { ids, store } = this.#deps
    for (const key of ids.claimants(id).slice(view === undefined ? 0 : 1))
      store.invalidate(key, {}, invalidationWrites('expired'))
  }
}

function isUnused(view: Session): boolean {
  return markIn(view.reserved(MIGRATED)).includes(UNUSED)
}

function findingOf(copy: Session | undefined): Finding {
  return copy === undefined ? 'absent' : isUnused(copy) ? 'unused' : 'used'
}

function tagOf(prefix: string): string {
  return digestOf(prefix).slice(0, 4)
}

function versionOf(view: Session | undefined): string | undefined {
  return view && `${view.key} ${stateOf(view)}`
}
