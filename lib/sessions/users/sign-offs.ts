import { processWide } from '../../base/library-copies.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { SessionManager } from '../session/session-manager.js'

/** Ends sign-ons and their sessions, by default all of them. Resolves when the members have that, or the time for it is up. */
type SignOff = (signOns?: readonly RecordKey[]) => Promise<unknown>

/** For each manager with users. It is no method of `Users`, which is an exported type. */
export const signOffs: WeakMap<object, SignOff> = processWide('signOffs', () => new WeakMap<SessionManager, SignOff>())
