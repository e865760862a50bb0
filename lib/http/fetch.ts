export type { FetchSessionOptions, SessionWork, WithSession } from './adapters/fetch.js'
export { fetchSession } from './adapters/fetch.js'
export { readyResponse } from './service/readiness.js'
export * from './shared-exports.js'
