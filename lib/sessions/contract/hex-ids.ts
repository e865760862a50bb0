import { Buffer } from 'node:buffer'
import type { Random } from '../../base/runtime/runtime.js'

/** Whether a session id has the form of Tomcat's. Shorter ones could be guessed. */
export function isHexId(id: string): boolean {
  return /^[\dA-F]{32,512}$/.test(id)
}

/** A new session id in the form of Tomcat's. */
export function hexId(random: Pick<Random, 'bytes'>): string {
  return Buffer.from(random.bytes(16)).toString('hex').toUpperCase()
}
