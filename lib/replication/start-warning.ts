import type { AwaitListener } from './repair/awaited-peers.js'

const NAMED_MAX = 5

/** Says in process warnings why the member with this name does not start, or may lack sessions. */
export function startWarning(name: string): AwaitListener {
  return (phase, awaited) => {
    const rest = awaited.length - NAMED_MAX
    const list = awaited.slice(0, NAMED_MAX).join(', ') + (rest > 0 ? ` and ${rest} more` : '')
    if (phase === 'waiting') {
      process.emitWarning(`The member ${name} waits for a response from ${list} before it starts`, {
        code: 'TRIBELINE_WAITING',
      })
    } else {
      const effect = 'It may lack sessions, so requests with an unknown session id get 503 for up to a minute'
      process.emitWarning(`The member ${name} starts without a response from ${list}. ${effect}`, {
        code: 'TRIBELINE_INCOMPLETE',
      })
    }
  }
}
