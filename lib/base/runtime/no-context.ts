import { AsyncResource } from 'node:async_hooks'

/** The fields in which Node keeps the stores of AsyncLocalStorage: up to version 22, and later. */
const STORE_FIELDS = /^(kResourceStore|context_frame)$/

class Scope extends AsyncResource {
  /** `jest --detectOpenHandles` reports every resource that is never destroyed, unless this method returns false. */
  hasRef(): boolean {
    return false
  }
}

const scope = new Scope('tribeline')
// The library can be loaded during a request, and Node has no public way to leave all stores.
for (const field of Object.getOwnPropertySymbols(scope))
  if (STORE_FIELDS.test(field.description ?? '')) Reflect.set(scope, field, undefined)

/**
 * Calls `run` outside of every AsyncLocalStorage. Timers and sockets keep the context in which they were made, and ours serve all
 * requests. Otherwise a listener would see the tenant or transaction of the request that happened to come first.
 */
export function withoutContext<Args extends unknown[], T>(run: (...args: Args) => T, ...args: Args): T {
  return scope.runInAsyncScope(run, undefined, ...args)
}
