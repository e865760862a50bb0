import { parseSetCookie } from 'cookie'
import { BROWSER, httpGet } from './http-client.js'

/** A cookie as a browser keeps it. */
interface KeptCookie {
  readonly name: string
  readonly value: string
  readonly domain: string
  /** Whether only the host that set it gets it back. */
  readonly isHostOnly: boolean
  readonly path: string
  readonly isSecure: boolean
  /** Undefined: it goes when the browser closes. */
  readonly endsAtMs: number | undefined
  /** Its place among all cookies, by age. */
  readonly age: number
}

/** A response. */
export interface WebAnswer {
  readonly status: number
  readonly text: string
  /** Set-Cookie headers. */
  readonly set: readonly string[]
}

/**
 * Keeps cookies as browsers do (RFC 6265bis). Cookies with another name, domain or path are separate. `Max-Age` counts from
 * the last Set-Cookie, not from the last use. The rules of the prefixes `__Host-` and `__Secure-` apply. Cookies with the
 * longest path are sent first, and older ones before newer ones.
 *
 * The hosts of its URLs are all 127.0.0.1; the port is that of the member that a balancer would choose.
 */
export class WebBrowser {
  readonly #nowMs: () => number
  #kept: KeptCookie[] = []
  #count = 0

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Asks the member at `port`, and keeps the cookies of its answer. */
  async get(port: number, url: string, headers: Record<string, string> = {}): Promise<WebAnswer> {
    const answer = await this.send(port, url, headers)
    this.keep(url, answer.set)
    return answer
  }

  /** Asks, and leaves it to the caller when the answer comes: see {@link keep}. */
  async send(port: number, url: string, headers: Record<string, string> = {}): Promise<WebAnswer> {
    const { pathname, search } = new URL(url)
    const cookie = this.header(url)
    const { status, text, set } = await httpGet(port, pathname + search, {
      ...BROWSER,
      ...(cookie === '' ? {} : { cookie }),
      ...headers,
    })
    return { status, text, set }
  }

  /** The `Cookie` header of a request to `url`. */
  header(url: string): string {
    const { hostname, pathname, protocol } = new URL(url)
    const nowMs = this.#nowMs()
    this.#kept = this.#kept.filter(({ endsAtMs }) => endsAtMs === undefined || endsAtMs > nowMs)
    return this.#kept
      .filter(({ domain, isHostOnly, path, isSecure }) => {
        const isFor = hostname === domain || (!isHostOnly && hostname.endsWith(`.${domain}`))
        return isFor && matchesPath(pathname, path) && (!isSecure || protocol === 'https:')
      })
      .sort((a, b) => b.path.length - a.path.length || a.age - b.age)
      .map(({ name, value }) => `${name}=${value}`)
      .join('; ')
  }

  /** Stores the cookies of a response from `url`. */
  keep(url: string, set: readonly string[]): void {
    for (const line of set) this.#keep(new URL(url), line)
  }

  /** Closes the browser, which drops cookies without `Max-Age`. */
  close(): void {
    this.#kept = this.#kept.filter(({ endsAtMs }) => endsAtMs !== undefined)
  }

  #keep({ hostname, pathname, protocol }: URL, line: string): void {
    // The value as it was sent.
    const set = parseSetCookie(line, { decode: text => text })
    const { name, value = '', maxAge, secure = false } = set
    const domain = set.domain?.replace(/^\./, '').toLowerCase()
    if (domain !== undefined && hostname !== domain && !hostname.endsWith(`.${domain}`)) return
    if (secure && protocol !== 'https:') return
    if (/^__(secure|host)-/i.test(name) && !secure) return
    if (/^__host-/i.test(name) && (set.path !== '/' || domain !== undefined)) return
    const path = set.path?.startsWith('/') === true ? set.path : pathname.replace(/(.)\/[^/]*$/, '$1')
    const before = this.#kept.find(one => one.name === name && one.domain === (domain ?? hostname) && one.path === path)
    this.#kept = this.#kept.filter(one => one !== before)
    this.#kept.push({
      name,
      value,
      domain: domain ?? hostname,
      isHostOnly: domain === undefined,
      path,
      isSecure: secure,
      endsAtMs: maxAge === undefined ? undefined : this.#nowMs() + maxAge * 1000,
      age: before?.age ?? this.#count++,
    })
  }
}

function matchesPath(path: string, cookiePath: string): boolean {
  if (!path.startsWith(cookiePath)) return false
  return path.length === cookiePath.length || cookiePath.endsWith('/') || path[cookiePath.length] === '/'
}
