import debugging, { type Debugger } from 'debug'

/** Never pass it a cookie value or a URL, which can contain a session id. On a hot path, check `debug.enabled` first. */
export const debug: Debugger = debugging('tribeline:web')
