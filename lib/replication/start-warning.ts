import { warn } from '../base/warnings.js'
import type { AwaitListener } from './repair/awaited-peers.js'

const NAMED_MAX = 5

/** Says in process warnings why the member with this name does not start, or may lack sessions. */
export function startWarning(name: string): AwaitListener {
  return (phase, awaited) => {
    const rest = awaited.length - NAMED_MAX
    const list = awaited.slice(0, NAMED_MAX).join(', ') + (rest > 0 ? ` and ${rest} more` : '')
    if (phase === 'waiting') {
      warn('TRIBELINE_WAITING', `The member ${name} waits for a response from ${list} before it starts`)
    } else {
      const effect = 'It may lack sessions, so requests with an unknown session id get 503 for up to a minute'
      warn('TRIBELINE_INCOMPLETE', `The member ${name} starts without a response from ${list}. ${effect}`)
    }
  }
}
