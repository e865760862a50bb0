import type { AdminService } from '../admin/index.js'
import { printable, type Terminal } from './terminal.js'

/**
 * Call for a user without sessions. Warns and returns true if the name has sessions without the spaces around it. A command does not
 * remove them, because that name may belong to another user.
 */
export async function warnOfSpaces(admin: AdminService, terminal: Terminal, user: string): Promise<boolean> {
  const principal = user.trim()
  if (principal === user || principal === '') return false
  const { sessions } = await admin.sessions({ principal, limit: 1 })
  if (sessions.length > 0)
    terminal.warn(`The name begins or ends with a space. Without it, ${printable(principal)} has a session`)
  return sessions.length > 0
}
