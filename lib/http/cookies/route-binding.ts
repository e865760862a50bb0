import { InvalidOptionError } from '../../base/errors.js'
import { cookieIn, cookiesIn, isRepeated } from './cookie-header.js'
import type { CookieRouting } from './cookie-value.js'
import type { SentCookies } from './session-cookie.js'

const ROUTINGS: readonly string[] = ['cookie', 'suffix', 'jvmRoute', 'tomcat']
const DEFAULT_COOKIE = 'tribeline_route'

/** Tells the load balancer which member served a client last; see `SessionOptions.routing`. */
export class RouteBinding {
  readonly routing: CookieRouting
  /** Name of the route cookie. Undefined if the session cookie holds the route, or if there is no route. */
  readonly cookie: string | undefined
  readonly member: string
  readonly #isOn: boolean
  readonly #carrier: string
  readonly #mine: string

  /**
   * `session`: name of the session cookie. `isFixed`: only Tomcats may change a route. Throws an InvalidOptionError for a wrong
   * `routing` or `routeCookie`.
   */
  constructor(
    member: string,
    session: string,
    { routing = 'cookie', routeCookie }: { routing?: CookieRouting | 'tomcat'; routeCookie?: string | false },
    isFixed = false,
  ) {
    if (!ROUTINGS.includes(routing)) {
      throw new InvalidOptionError('routing', `one of ${ROUTINGS.map(name => `'${name}'`).join(', ')}`, routing)
    }
    if (routing !== 'cookie' && typeof routeCookie === 'string') {
      throw new InvalidOptionError('routeCookie', `unset with routing: '${routing}'`, routeCookie)
    }
    this.member = member
    this.routing = routing === 'tomcat' ? 'jvmRoute' : routing
    this.cookie = routing === 'cookie' && routeCookie !== false ? (routeCookie ?? DEFAULT_COOKIE) : undefined
    this.#isOn = !isFixed && (routing !== 'cookie' || this.cookie !== undefined)
    this.#carrier = `${this.cookie ?? session}=`
    this.#mine = routing === 'cookie' ? member : `${routing === 'suffix' ? '~' : '.'}${member}`
  }

  /** Whether a `Cookie` header names another member, or this one in another format. Cheap. */
  isElsewhere(header: string | undefined): boolean {
    if (!this.#isOn || header === undefined) return false
    const value = cookieIn(header, this.#carrier)
    if (value === undefined || this.#isMine(value)) return false
    return !isRepeated(header, this.#carrier) || !cookiesIn(header, this.#carrier).some(one => this.#isMine(one))
  }

  #isMine(value: string): boolean {
    return this.routing === 'cookie' ? value === this.#mine : value.endsWith(this.#mine)
  }

  /** The member that served the client before, if it was another one. */
  from({ route }: SentCookies): string | undefined {
    return this.#isOn && route !== this.member ? route : undefined
  }

  /** Whether the session cookie must be sent again because its route or its format is outdated. `member`: where the client should go. */
  sendsId({ route, isCurrent }: SentCookies, member: string): boolean {
    return !isCurrent || (this.#isOn && this.routing !== 'cookie' && route !== member)
  }
}
