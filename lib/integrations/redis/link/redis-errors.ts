import { DatabaseRefusedError, DatabaseUnavailableError } from '../../database/session-database.js'

/** Replies after which another server, or the same one a moment later, can execute the command. */
const PASSING = /^(CLUSTERDOWN|MOVED|ASK)\b/
/** The keys of a script are on two servers, or Redis before version 7.2 has noticed only in the script that one is missing. */
const SLOT_MOVES = /^TRYAGAIN\b|non local key/
/** Replies after which the connection is of no use any more. Redis 6 puts other text before an error in a script. */
const UNUSABLE = /(^| -)(READONLY|LOADING|MASTERDOWN|BUSY|UNBLOCKED)\b/
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^MOVED /, 'A Redis Cluster needs a client for clusters'],
  [/cluster support disabled|unknown command .SENTINEL/i, 'This server needs another kind of client'],
  [/unknown command .(EVALSHA|PERSIST)/i, 'If this is a Sentinel, it needs a client for Sentinel'],
]
const REPLY = /^-?[A-Z]{3,} /

/** Classifies an error of a client. The result has no `cause`, because that may contain the command and thus a session id. */
export function redisErrorOf(error: unknown): Error {
  const { message, code } = Object(error) as NodeJS.ErrnoException
  const text = (message || String(code ?? error))
    .replace(/, with args beginning with.*/s, '')
    .replace(/the '.*' key/s, 'a key')
    .replace(/\S*\{.*\}\S*/s, 'a key')
  const isRefusal = REPLY.test(text) && !PASSING.test(text) && !SLOT_MOVES.test(text) && !UNUSABLE.test(text)
  return isRefusal ? new DatabaseRefusedError(text) : new DatabaseUnavailableError(text)
}

/** Whether a new connection should replace the one that got this error. After a failover it reaches the new primary. */
export function needsReconnect({ message }: Error): boolean {
  return UNUSABLE.test(message) || message.startsWith('NOAUTH')
}

/** Whether a command has failed only because its slot is moving to another server. */
export function isSlotMoving({ message }: Error): boolean {
  return SLOT_MOVES.test(message)
}

/** Adds the remedy to the description of a problem, if one is known. */
export function withHint(problem: string): string {
  const hint = HINTS.find(([pattern]) => pattern.test(problem))
  return hint === undefined ? problem : `${problem}. ${hint[1]}`
}

/** For `catch`: a refusal counts as a response. */
export function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof DatabaseRefusedError) || needsReconnect(error)) throw error
}
