import debugging, { type Debugger } from 'debug'

/** Never pass it the attributes of a record, because one of them is the session id. */
export const debug: Debugger = debugging('tribeline:replication')
