import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Rebalancer } from '../balance/rebalancer.js'

/** How many clients are remembered that did not go where their route led. */
const STAYING_MAX = 10_000

/** The sources that can name a better member for a client. */
interface RouteAdvice {
  /** The member that owns a session, if not every member does. */
  readonly routeOf: ((id: string) => string | undefined) | undefined
  /** Moves clients from members with too many to those with too few. */
  readonly rebalancer: ClientMover | undefined
}

/** What the routes use of a `Rebalancer`. @internal */
export type ClientMover = Pick<Rebalancer, 'redirects' | 'answer' | 'sendsAway'>

/** Finds the member to which a client should go. If a client comes back anyway, it stays: its load balancer ignores the route. */
export class BetterRoute {
  readonly #own: string
  readonly #advice: RouteAdvice
  /** Maps session ids to the member that their clients did not go to. */
  readonly #staying = new LRUCache<string, string>(upTo(STAYING_MAX))

  constructor(own: string, advice: RouteAdvice) {
    this.#own = own
    this.#advice = advice
  }

  /** `route`: what the client's cookie says. `formerId`: the id in its session cookie, if it can be read. */
  of(id: string, route: string | undefined, formerId?: string): string {
    const { routeOf, rebalancer } = this.#advice
    const best = routeOf?.(id)
    if (best === undefined) return rebalancer?.answer(id, route, formerId) ?? this.#own
    if (best === this.#own) return this.#own
    if (route === best) this.#staying.set(id, best)
    return this.#staying.get(id) === best ? this.#own : best
  }

  get redirects(): boolean {
    return this.#advice.rebalancer?.redirects === true
  }

  /** Whether a client that asks for a page should get it from another member. */
  sendsAway(id: string, route: string | undefined): boolean {
    const { routeOf, rebalancer } = this.#advice
    return routeOf?.(id) === undefined && rebalancer?.sendsAway(id, route) === true
  }
}
