export type { SvelteKitHooks, SvelteKitSessionOptions } from './adapters/sveltekit.js'
export { sveltekitSession } from './adapters/sveltekit.js'
export { readyResponse } from './service/readiness.js'
export * from './shared-exports.js'
