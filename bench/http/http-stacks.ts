import type { HttpServerConfig } from './http-server.js'

type Server = Pick<HttpServerConfig, 'stack' | 'home' | 'isRedisEncrypted' | 'isRedisDurable' | 'isTuned' | 'lacks'>

/** The kinds of session that `bench http` compares. */
export const STACKS = [
  'none',
  'floor',
  'memory',
  'redis',
  'redis-tls',
  'redis-tuned',
  'drop-in',
  'middleware',
  'backup',
  'store',
] as const

/** Our middleware, with one more duty in each step. After the last one, only the cookie that names the last write is missing. */
export const STEPS = ['alone', 'copied', 'encrypted', 'confirmed'] as const

/** What `bench site` compares with `redis`. */
export const SITE_STACKS = ['drop-in', 'backup', 'cached'] as const

export type Stack = (typeof STACKS | typeof STEPS | typeof SITE_STACKS)[number] | 'redis-durable'

const LACKS: Partial<Record<Stack, Server['lacks']>> = {
  alone: ['peers', 'encryption', 'ack', 'seenCookie'],
  copied: ['encryption', 'ack', 'seenCookie'],
  encrypted: ['ack', 'seenCookie'],
  confirmed: ['seenCookie'],
}

/** How the servers of a stack are built. Undefined if the framework does not have it. */
export function serverOf(stack: Stack, framework: HttpServerConfig['framework']): Server | undefined {
  const isExpress = framework === 'express'
  if (stack === 'floor') return isExpress ? undefined : { stack }
  if (stack === 'drop-in') return isExpress ? { stack } : undefined
  if (stack === 'redis-tuned') return isExpress ? { stack: 'redis', isTuned: true } : undefined
  if (stack === 'redis-tls') return { stack: 'redis', isRedisEncrypted: true }
  if (stack === 'redis-durable') return { stack: 'redis', isRedisEncrypted: true, isRedisDurable: true }
  if (stack === 'backup') return { stack: isExpress ? 'drop-in' : 'middleware', home: 'backup' }
  if (stack === 'cached') return { stack: 'drop-in', home: 'redis' }
  const lacks = LACKS[stack]
  return lacks === undefined ? { stack: stack as Server['stack'] } : { stack: 'middleware', lacks }
}
