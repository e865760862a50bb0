import { randomInt } from 'node:crypto'
import { Agent, get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { CART_SIZE, userAt } from './site-app.js'

export type Action = 'read' | 'write' | 'login' | 'logout'

/** One request. `cookieBytes` counts both directions. */
export interface Sample {
  readonly action: Action
  readonly ms: number
  readonly cookieBytes: number
  readonly isRight: boolean
}

/** `rate`: requests per second. Without it, one page follows the other. */
export interface SiteRun {
  readonly requests: number
  readonly rate?: number
  /** Whether all users ask for their next page as soon as they have the last one. */
  readonly isSaturated?: boolean
  /** `api`: the clients keep cookies, but send no header of a browser. Default `browser`. */
  readonly client?: 'browser' | 'api'
}

/** How many users are on the site at a time. */
const USERS = 200
/** After so many pages, a user makes room for an idle one, if there is any. */
const VISIT_PAGES = 2
/** Each page goes on with these requests in parallel. */
const FETCHES: readonly Action[] = ['read', 'read', 'read']
/** How 50 pages begin. Of all requests, 9 % write, and 1 % log out or in. */
const PAGES = Array.from({ length: 50 }, (_, page): Action[] =>
  page === 1 ? ['logout', 'login'] : [page % 3 === 0 || page === 2 ? 'write' : 'read'],
)

/** A visitor with a cookie jar, who knows what each page must show. */
export class Browser {
  pages = 0
  user: string
  readonly #cookies = new Map<string, { readonly pair: string; readonly expiresMs: number }>()
  #clicks = 0

  constructor(user: string, ...cookies: string[]) {
    this.user = user
    for (const line of cookies) this.#keep(line)
  }

  get isNew(): boolean {
    return this.#cookies.size === 0
  }

  async send(action: Action, port: number, agent: Agent, isBrowser: boolean): Promise<Sample> {
    for (const [name, { expiresMs }] of this.#cookies) if (expiresMs <= Date.now()) this.#cookies.delete(name)
    const cookie = Array.from(this.#cookies.values(), ({ pair }) => pair).join('; ')
    const headers = { cookie, ...(isBrowser && { 'sec-fetch-site': 'same-origin' }) }
    const request = { host: '127.0.0.1', port, agent, path: `/${action}/${this.user}`, headers }
    const startMs = performance.now()
    const response = await new Promise<IncomingMessage>((resolve, reject) => get(request, resolve).on('error', reject))
    const body = await text(response)
    const ms = performance.now() - startMs
    const lines = response.headers['set-cookie'] ?? []
    for (const line of lines) this.#keep(line)
    if (action !== 'read') this.#clicks = action === 'write' ? this.#clicks + 1 : 0
    const expected = action === 'logout' ? ',,' : [this.user, CART_SIZE, this.#clicks].join()
    return { action, ms, cookieBytes: cookie.length + lines.join('').length, isRight: body === expected }
  }

  #keep(line: string): void {
    const [pair = '', name = ''] = /^([^=]*)[^;]*/.exec(line) ?? []
    const [, seconds = 'Infinity'] = /; Max-Age=(\d+)/.exec(line) ?? []
    this.#cookies.set(name, { pair, expiresMs: Date.now() + Number(seconds) * 1_000 })
  }
}

/** Browsers with cookie jars behind a round-robin load balancer. */
export class SiteBrowsers {
  readonly #ports: readonly number[]
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: FETCHES.length * USERS })
  readonly #resting: Browser[]
  /** The users who have a session, and are not on the site. */
  readonly #idle: Browser[]
  #pages = 0
  #requests = 0

  /** `cookies`: those of the users who have logged in before. Each also has one of the `routes` from that visit, if there are any. */
  constructor(ports: readonly number[], cookies: readonly string[] = [], routes: readonly string[] = []) {
    const jarOf = (n: number): string[] =>
      [cookies[n], cookies[n] && routes[n % routes.length]].filter(one => one !== undefined)
    this.#idle = Array.from({ length: Math.max(USERS, cookies.length) }, (_, n) => new Browser(userAt(n), ...jarOf(n)))
    this.#resting = this.#idle.splice(0, USERS)
    this.#ports = ports
  }

  async run({ requests, rate, client, isSaturated }: SiteRun): Promise<Sample[]> {
    const pages: Promise<Sample[]>[] = []
    const size = 1 + FETCHES.length
    let dueMs = performance.now()
    const browse = async (): Promise<void> => {
      while (pages.length * size < requests) {
        pages.push(this.#page(client !== 'api'))
        // Random gaps, so that the stacks do not stay in step with each other.
        if (rate !== undefined) dueMs += (2_000 * size * Math.random()) / rate
        await (rate === undefined ? pages.at(-1) : delay(Math.max(0, dueMs - performance.now())))
      }
    }
    await Promise.all(Array.from({ length: isSaturated ? USERS : 1 }, browse))
    return (await Promise.all(pages)).flat()
  }

  async #page(isBrowser: boolean): Promise<Sample[]> {
    if (this.#resting.length === 0) return []
    const [browser] = this.#resting.splice(randomInt(this.#resting.length), 1) as [Browser]
    const send = (action: Action): Promise<Sample> =>
      browser.send(action, this.#ports[this.#requests++ % this.#ports.length] as number, this.#agent, isBrowser)
    const first = browser.isNew ? ['login' as const] : (PAGES[this.#pages++ % PAGES.length] as Action[])
    const samples: Sample[] = []
    for (const action of first) samples.push(await send(action))
    samples.push(...(await Promise.all(FETCHES.map(send))))
    const leaves = ++browser.pages % VISIT_PAGES === 0 && this.#idle.length > 0
    this.#resting.push(...(leaves ? this.#idle.splice(randomInt(this.#idle.length), 1, browser) : [browser]))
    return samples
  }
}
