// @ts-expect-error Next.js is no dependency of this project. `NextRequestApi` has the types that we use.
import { cookies, headers } from 'next/headers.js'
import { type NextSession, type NextSessionOptions, nextSessionOn } from './adapters/next.js'

export type { SessionWork } from './adapters/fetch.js'
export type { NextSession, NextSessionOptions } from './adapters/next.js'
export * from './shared-exports.js'

/**
 * Sessions of the cluster for the App Router of Next.js.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import { sharedCluster } from 'tribeline'
 * import { nextSession } from 'tribeline/next'
 *
 * export const { withSession, readSession } = nextSession({ cluster: sharedCluster(() => ({ secret })) })
 * ```
 */
export function nextSession(options: NextSessionOptions): NextSession {
  return nextSessionOn({ cookies, headers }, options)
}
