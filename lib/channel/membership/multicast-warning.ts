import type { Endpoint } from '../../base/runtime/runtime.js'
import { Warnings } from '../../base/warnings.js'
import { addressText } from './address-text.js'

/** How to make the system send multicast. */
export const ALLOW_MULTICAST =
  'On macOS, give the application that starts Node the Local Network permission. Elsewhere, check the network and the firewall'

/**
 * Returns the function by which one member warns that the system refuses to send its heartbeats. That function returns the text,
 * without its subject.
 *
 * @param alternative a sentence that says how to do without multicast
 */
export function multicastWarning(alternative: string): (error: NodeJS.ErrnoException, group: Endpoint) => string {
  const warnings = new Warnings()
  return ({ message, code = message }, group) => {
    const failure = `cannot send to the multicast group ${addressText(group)} (${code}), so other members may not find it`
    const text = `${failure}. ${ALLOW_MULTICAST}. ${alternative}`
    warnings.emit('TRIBELINE_MULTICAST', `This member ${text}`, code)
    return text
  }
}
