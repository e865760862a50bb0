import { processWide } from '../../base/library-copies.js'
import type { ViewOptions } from './session-manager.js'

/** With these options, `find` also returns a session that has timed out and is not removed yet. A `touch` can still extend that one. */
export const EVEN_IF_TIMED_OUT: ViewOptions = processWide('evenIfTimedOut', () => ({}))
