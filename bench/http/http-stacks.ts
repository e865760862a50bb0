import type { HttpServerConfig } from './http-server.js'

/** The kinds of session that `bench http` compares. */
export const STACKS = [
  'none',
  'memory',
  'redis',
  'redis-tls',
  'redis-tuned',
  'drop-in',
  'backup',
  'middleware',
  'store',
] as const
export type Stack = (typeof STACKS)[number]

/** How the servers of a stack are built. */
export function serverOf(stack: Stack): Pick<HttpServerConfig, 'stack' | 'home' | 'isRedisEncrypted' | 'isTuned'> {
  if (stack === 'backup') return { stack: 'drop-in', home: 'backup' }
  if (stack === 'redis-tuned') return { stack: 'redis', isTuned: true }
  return stack === 'redis-tls' ? { stack: 'redis', isRedisEncrypted: true } : { stack }
}
