import type { ExecutionContext } from 'ava'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { type Browser, routingOf, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveDropIn } from './drop-in.js'
import type { Bag } from './session-libraries.js'
import { libraries } from './session-libraries.js'

/** Our middleware in one framework, or our store below one session library. */
export interface FrontEnd {
  readonly name: string
  /** Whether it makes its headers before a write is acknowledged, so that it can only break the response. */
  readonly breaks: boolean
  /**
   * `/?name=value` sets attributes, `/large` also one that is too large, and `/logout` ends the session. Returns the port.
   * A session library takes its ids from `newId`. Our middleware chooses them itself.
   */
  serve(t: ExecutionContext, cluster: Cluster, midway?: () => unknown, newId?: () => string): Promise<number>
}

const idCounts = new WeakMap<ExecutionContext, number>()

/** An id decides who owns its session. So a test gets the same ids in each run. */
export function nextId(t: ExecutionContext): string {
  const count = (idCounts.get(t) ?? 0) + 1
  idCounts.set(t, count)
  return `visitor-${count * 7_919}`
}

/** `midway` runs after the session is loaded. */
async function handle(url: string, session: Bag, midway?: () => unknown): Promise<'end' | undefined> {
  await midway?.()
  const { pathname, searchParams } = new URL(url, 'http://shop')
  for (const [name, value] of searchParams) session[name] = value
  if (pathname === '/large') session.large = 'x'.repeat(1_100_000)
  return pathname === '/logout' ? 'end' : undefined
}

export const frontEnds: readonly FrontEnd[] = [
  ...adapters.map(
    (adapter): FrontEnd => ({
      name: adapter.name,
      breaks: false,
      serve: (t, cluster, midway) =>
        adapter.serve(t, { cluster, secret, routing: routingOf(cluster), onError: () => {} }, async visit => {
          const { session } = visit
          if ((await handle(visit.url, session, midway)) === undefined) return JSON.stringify({ cart: session.cart })
          visit.end()
          return 'bye'
        }),
    }),
  ),
  {
    name: 'tribeline/express-session',
    breaks: false,
    serve: (t, cluster, midway) =>
      serveDropIn(t, { cluster, onError: () => {} }, async (req, bag) => {
        if ((await handle(req.url, bag, midway)) === undefined) return { cart: bag.cart }
        // Many applications ignore the error.
        return await new Promise(resolve => req.session.destroy(() => resolve('bye')))
      }),
  },
  ...libraries.map(
    (library): FrontEnd => ({
      name: library.name,
      breaks: library.name === 'express-session',
      serve: (t, cluster, midway, newId = () => nextId(t)) =>
        library.serve(t, cluster, (url, bag) => handle(url, bag, midway), {
          saveUninitialized: false,
          genid: newId,
          idGenerator: newId,
        }),
    }),
  ),
]

/** Those that set helper cookies. The stores need `routeCookie` for that. */
export const frontEndsWithHelperCookies: readonly FrontEnd[] = [
  ...frontEnds.slice(0, -libraries.length),
  ...libraries.map(
    (library): FrontEnd => ({
      name: `${library.name} with routeCookie`,
      breaks: library.name === 'express-session',
      serve: (t, cluster) => library.serve(t, cluster, (url, bag) => handle(url, bag), {}, {}, { cluster }),
    }),
  ),
]

/** Other session libraries cannot use the cookie of Tomcat. */
export function frontEndsOf(cluster: Cluster): readonly FrontEnd[] {
  return routingOf(cluster) === 'tomcat' ? frontEnds.slice(0, adapters.length) : frontEnds
}

/** The cart in a response, `none` without one, its status if it is an error, or `broken`. A 503 must say when to try again. */
export async function cartAt(browser: Browser, port: number, path = '/'): Promise<string> {
  const response = await browser.at(port, path).catch(() => undefined)
  if (response === undefined) return 'broken'
  const { status, headers, text } = response
  if (status === 503 && !headers.has('retry-after')) return '503 without Retry-After'
  return status === 200 ? (/"cart":"(\w+)"/.exec(text)?.[1] ?? 'none') : String(status)
}
