export type { HonoSession, HonoSessionOptions } from './adapters/hono.js'
export { honoSession } from './adapters/hono.js'
export * from './shared-exports.js'
