import { isAttribute } from '../../../sessions/session/attribute-scope.js'
import type { Session } from '../../../sessions/session/session.js'
import { type Callback, respond, settle } from '../callbacks.js'
import { sameButExpiry, storedCookieOf } from '../stored-cookie.js'
import type { Needed, Saving, StoredData, StoredSessions } from '../stored-sessions.js'
import { remember, viewOf } from '../stored-view.js'
import type { Migration } from './migration.js'

type Stored = StoredSessions<never>
type Work = () => Promise<unknown> | undefined

/** As `settle`. With the option `migrate`, it calls `inOldStore` first, which may return a view that it has written there. */
export function settleBoth(
  stored: Stored,
  needed: Needed | undefined,
  callback: Callback<[]> | undefined,
  inOldStore: (migration: Migration) => Promise<Session | undefined> | Promise<void>,
  inCluster: Work,
): void {
  if (!stored.migrates) return settle(stored, needed, callback, inCluster)
  const second = async (written: Session | undefined): Promise<void> => {
    const migration = stored.migration as Migration
    try {
      await Promise.all([inCluster(), migration.followUps.settled()])
      await migration.followUps.settled()
    } catch (error) {
      if (written !== undefined) await migration.undo(written, error)
      throw error
    }
  }
  respond(
    stored,
    needed,
    (error, written) => (error ? callback?.(error) : settle(stored, needed, callback, () => second(written))),
    async () => (await inOldStore(stored.migration as Migration)) ?? undefined,
  )
}

/** A store's `clear`. */
export function clearBoth(stored: Stored, callback: Callback<[]> | undefined): void {
  settleBoth(
    stored,
    undefined,
    callback,
    migration => migration.clear(),
    () => stored.clear(),
  )
}

/** The old store's part of `set`. Afterwards, `viewOf(data)` is the view to save. */
export async function setInOldStore(
  stored: Stored,
  migration: Migration,
  sid: string,
  data: StoredData,
  saving: Saving,
): Promise<Session | undefined> {
  // Streams and `resave` save without a change. That must not overwrite what a server of step 0 has written meanwhile.
  if (saving.isReadOnly || (saving.base !== undefined && !isChanged(stored, data)))
    return saving.isPassive === true ? undefined : void (await touchInOldStore(stored, sid))
  const view = stored.changedView(sid, data, stored.expiry.cookieFrom(data.cookie, true), saving)
  if (view === undefined) return void (await migration.delete(stored.idOf(sid)))
  remember(data, view)
  await migration.write(view)
  return view
}

/** The old store's part of `touch`. */
export function touchInOldStore(stored: Stored, sid: string): Promise<void> | undefined {
  const view = stored.migration && stored.find(sid)
  return view && stored.migration?.touch(view)
}

/** Whether a session object differs from what was loaded or saved last. */
export function isChanged(stored: Stored, data: StoredData): boolean {
  const view = viewOf(data)
  if (view?.key === undefined) return true
  try {
    view.pendingDelta.putAll(data, 'cookie')
    if ([...view.pendingDelta.writes('modified').keys()].some(isAttribute)) return true
  } catch {
    // The save reports the value that cannot be encoded.
    return true
  }
  return !sameButExpiry(storedCookieOf(view)?.data ?? {}, stored.expiry.cookieFrom(data.cookie, true).data)
}
