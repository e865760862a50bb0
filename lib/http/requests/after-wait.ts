import type { SessionManager } from '../../session/session-manager.js'

/** Calls `run` after a promise that never rejects, and outside of it: so an error in `run` is an uncaught exception. */
export function callAfter<T>(promise: Promise<T>, run: (value: T) => void): void {
  void promise.then(value => process.nextTick(run, value))
}

/** Calls `run` when this member has caught up after a pause of the process. At once if it is up to date. */
export function callWhenFresh(sessions: Pick<SessionManager, 'whenFresh'>, run: () => void): void {
  const wait = sessions.whenFresh()
  if (wait === undefined) return run()
  // Asks again, because the process may have been paused once more.
  callAfter(wait, () => callWhenFresh(sessions, run))
}

/** Resolves when this member has caught up after a pause of the process. Never rejects. */
export async function untilFresh(sessions: Pick<SessionManager, 'whenFresh'>): Promise<void> {
  for (let wait = sessions.whenFresh(); wait !== undefined; wait = sessions.whenFresh()) await wait
}
