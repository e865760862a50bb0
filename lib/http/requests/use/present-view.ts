/** A login can give a request another session, while the application still holds the object of the earlier one. */
import type { Session } from '../../../sessions/session/session.js'

const successors = new WeakMap<Session, Session>()

/** From now on, the objects of the first view stand for the second one. The reverse call undoes that. */
export function continueAs(view: Session, next: Session): void {
  successors.delete(next)
  if (view !== next) successors.set(view, next)
}

/** The view that the objects of this one stand for. */
export function presentOf(view: Session): Session {
  const next = successors.get(view)
  return next === undefined ? view : presentOf(next)
}
