import { AsyncLocalStorage } from 'node:async_hooks'
import { processWide } from '../../base/library-copies.js'
import type { Session } from '../session/session.js'

/** `selects`: whether the call that is about to run ends a session. */
type Listener = (selects: (session: Session) => boolean) => void

const caller = processWide('own-ends.caller', () => new AsyncLocalStorage<Listener | undefined>())

/**
 * From now on, the running request hears of its own calls that end sessions. `Users` gets no request, so this needs an
 * AsyncLocalStorage. That costs time, so pass a listener only if it is needed.
 */
export function hearOwnEnds(listener: Listener | undefined): void {
  // The requests of one connection share their context, so the listener of an earlier one must go.
  if (listener !== caller.getStore()) caller.enterWith(listener)
}

/** Call it before sessions end. */
export function tellCaller(selects: (session: Session) => boolean): void {
  caller.getStore()?.(selects)
}
