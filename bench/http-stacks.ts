import { fileURLToPath } from 'node:url'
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

/** The path of a certificate or key for Redis. */
export function certificate(name: string): string {
  return fileURLToPath(new URL(`../../test/fixtures/certificates/${name}`, import.meta.url))
}
