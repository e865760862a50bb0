import test from 'ava'
import { DatabaseRefusedError } from '../../../../lib/integrations/database/session-database.js'
import { needsReconnect, redisErrorOf } from '../../../../lib/integrations/redis/link/redis-errors.js'

const ERRORS = [
  ["NOPERM User shop has no permissions to access the 'tl:{CRET}SECRET' key", 'refused'],
  ["NOPERM User shop has no permissions to access the 'sess:SECRET' key", 'refused'],
  ["ERR unknown command 'EVALSHA', with args beginning with: 'ab' '1' 'tl:user:ann' 'SECRET'", 'refused'],
  ['ERR a proxy cannot route tl:{CRET}SECRET', 'refused'],
  ["OOM command not allowed when used memory > 'maxmemory'.", 'refused'],
  ["READONLY You can't write against a read only replica.", 'reconnect'],
  ["ERR Error running script (call to f_1): @user_script:4: -READONLY You can't write", 'reconnect'],
  ['LOADING Redis is loading the dataset in memory', 'reconnect'],
  ['CLUSTERDOWN The cluster is down', 'away'],
  ['ECONNRESET', 'away'],
  ['Socket closed unexpectedly', 'away'],
] as const

for (const [message, kind] of ERRORS) {
  test(`${kind}, and no session id is left: ${message}`, t => {
    const error = redisErrorOf(new Error(message))
    t.is(error instanceof DatabaseRefusedError ? 'refused' : needsReconnect(error) ? 'reconnect' : 'away', kind)
    t.notRegex(error.message, /CRET/)
    t.is(error.cause, undefined)
  })
}
