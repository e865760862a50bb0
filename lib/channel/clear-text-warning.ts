import { warn } from '../base/warnings.js'
import { addressText, isLoopback } from './membership/address-text.js'
import type { Member } from './membership/member.js'

/** Warns, once in a process, if other hosts can reach a member that does not encrypt. */
export function warnOfClearText(member: Member): void {
  if (isLoopback(member.host)) return
  warn(
    'TRIBELINE_CLEAR_TEXT',
    `The member ${member.name} listens on ${addressText(member)} without encryption. Everybody who reaches that address can ` +
      'read and change all sessions. Set the option `secret`.',
  )
}
