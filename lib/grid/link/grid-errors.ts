/** Replies after which another server, or the same one a moment later, can execute the command. */
const PASSING = /^(CLUSTERDOWN|TRYAGAIN|MOVED|ASK)\b/
/** The same, if the connection is of no use any more. Redis 6 puts other text before an error in a script. */
const UNUSABLE = /(^| -)(READONLY|LOADING|MASTERDOWN|BUSY|UNBLOCKED|NOAUTH)\b/
const REPLY = /^-?[A-Z]{3,} /

/** The grid has not answered. If there was a connection, it may still have executed the command. */
export class GridAwayError extends Error {}

/** The grid has refused a command. It has changed nothing. */
export class GridRefusedError extends Error {}

/** Classifies an error of a client. The result has no `cause`, because that may contain the command and thus a session id. */
export function gridErrorOf(error: unknown): Error {
  const { message, code } = Object(error) as NodeJS.ErrnoException
  const text = (message || String(code ?? error))
    .replace(/, with args beginning with.*/s, '')
    .replace(/the '.*' key/s, 'a key')
    .replace(/\S*\{.*\}\S*/s, 'a key')
  const isRefusal = REPLY.test(text) && !PASSING.test(text) && !UNUSABLE.test(text)
  return isRefusal ? new GridRefusedError(text) : new GridAwayError(text)
}

/** Whether a new connection should replace the one that got this error. After a failover it reaches the new primary. */
export function needsReconnect({ message }: Error): boolean {
  return UNUSABLE.test(message)
}

/** For `catch`: a refusal counts as an answer. */
export function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof GridRefusedError)) throw error
}

/** Tells the operator of a fault or a mistake that concerns Redis. */
export function warn(message: string): void {
  process.emitWarning(message, { code: 'TRIBELINE_REDIS' })
}
