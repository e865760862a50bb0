import type { Ledger, Visit } from './ledger.js'
import type { Jar } from './memory-http.js'
import type { Exchange, Site } from './site.js'

const BROWSERS = 4
/** Only this user logs in more often than `maxSessions` allows. */
const GREEDY = 'greedy'
/** So many of the sessions that ended last are tried again. */
const REPLAYED = 8

/** Clients without sticky sessions. Each sends one request at a time, for users of its own. */
export class Browsers {
  readonly #site: Site
  readonly #ledger: Ledger
  readonly #visits: Visit[][] = Array.from({ length: BROWSERS }, () => [])
  #running: Promise<void>[] = []
  #isOn = false
  #serial = 0
  /** When the last `clear` ended. Infinity while it runs. */
  #clearedMs = -1

  constructor(site: Site, ledger: Ledger) {
    this.#site = site
    this.#ledger = ledger
  }

  start(): void {
    this.#isOn = true
    this.#running = this.#visits.map(own => this.#browse(own).catch(error => this.#site.group.sim.fail(error)))
  }

  async stop(): Promise<void> {
    this.#isOn = false
    await Promise.all(this.#running)
  }

  /** Reads sessions when the trouble is over, and no request may fail any more. */
  async audit(visits: readonly Visit[]): Promise<void> {
    const { random, serving, maxSessions } = this.#site
    const exchanges = await Promise.all(visits.map(visit => this.#use(random.pick(serving), '/read', visit)))
    if (exchanges.some(({ page }) => page === undefined))
      this.#ledger.fail('unknown is not absent', 'errors do not end')
    const greedy = exchanges.filter(({ page }) => page?.user === GREEDY)
    if (greedy.length > maxSessions) this.#ledger.fail('reaches all', 'a user has more than `maxSessions`')
  }

  async #browse(own: Visit[]): Promise<void> {
    const { random, group } = this.#site
    while (this.#isOn) {
      // A paused server holds a browser up, so few go there.
      const servers = this.#site.serving.filter(name => group.member(name).state === 'running' || random.chance(0.1))
      if (servers.length > 0) await this.#act(random.pick(servers), own)
      await this.#site.sleep(1, 800)
    }
  }

  #act(server: string, own: Visit[]): Promise<unknown> {
    const { random, api, maxSessions } = this.#site
    const live = own.filter(({ mustExist }) => mustExist)
    const ended = own.filter(visit => visit.ended !== undefined).slice(-REPLAYED)
    if (live.length === 0 || random.chance(live.length < 4 ? 0.4 : 0.03)) return this.#login(server, own)
    const visit = random.pick(live)
    if (ended.length > 0 && random.chance(0.25))
      return this.#use(server, '/read', random.chance(0.5) ? ended.at(-1)! : random.pick(ended))
    if (random.chance(0.1)) return this.#logout(server, visit)
    if (random.chance(0.04)) return this.#regenerate(server, own, visit)
    if (random.chance(0.03))
      return this.#endAll(
        server,
        `/endAll/${visit.user}`,
        own.filter(({ user }) => user === visit.user),
      )
    if (maxSessions > 0 && random.chance(0.05)) return this.#loginAs(server, GREEDY, own)
    if (api !== 'middleware' && random.chance(0.08)) return this.#administer(server)
    return random.chance(0.5) ? this.#write(server, visit) : this.#use(server, '/read', visit)
  }

  /** Some users log in on two devices. */
  async #login(server: string, own: Visit[]): Promise<void> {
    const user = `user${++this.#serial}`
    await this.#loginAs(server, user, own)
    const { random, serving } = this.#site
    if (serving.length > 0 && random.chance(0.3)) await this.#loginAs(random.pick(serving), user, own)
  }

  async #loginAs(server: string, user: string, own: Visit[], old?: Jar): Promise<Exchange> {
    const how = old !== undefined || this.#site.random.chance(0.5) ? 'regenerate' : 'plain'
    this.#ledger.logins++
    const exchange = await this.#request(server, `/login/${user}/${how}`, old)
    const { page, jar, isConfirmed, sentMs } = exchange
    const isUndisturbed = user !== GREEDY && sentMs > this.#clearedMs
    if (old === undefined && isUndisturbed) this.#ledger.checkNewcomer(exchange)
    if (page?.id === undefined) return exchange
    if (exchange.hadLeft) this.#ledger.fail('leaving', 'a member that has left accepts a login')
    const visit = {
      id: page.id,
      user,
      jar,
      sinceMs: this.#site.now,
      mustExist: isConfirmed && isUndisturbed,
      items: new Map(),
    }
    own.push(visit)
    this.#ledger.visits.push(visit)
    return exchange
  }

  async #regenerate(server: string, own: Visit[], visit: Visit): Promise<void> {
    visit.mustExist = false
    // A member that is cut off may not know the old session, and then cannot end it.
    const isCutOff = server === this.#ledger.cutOff
    const { page, isConfirmed } = await this.#loginAs(server, `user${++this.#serial}`, own, visit.jar)
    if (page !== undefined && isConfirmed && !isCutOff) visit.ended ??= { atMs: this.#site.now, by: 'final logout' }
  }

  /** The visit keeps its cookies from before the logout, as a thief would. */
  async #logout(server: string, visit: Visit): Promise<void> {
    // Another server then has the session in its cache.
    await this.#use(this.#site.random.pick(this.#site.serving), '/read', visit)
    if (!this.#site.serving.includes(server)) return
    visit.mustExist = false
    const { page, isConfirmed } = await this.#use(server, '/logout', visit)
    if (page?.user !== undefined && isConfirmed) visit.ended ??= { atMs: this.#site.now, by: 'final logout' }
  }

  async #write(server: string, visit: Visit): Promise<void> {
    const item = `item${++this.#serial}`
    const isLarge = this.#site.random.chance(0.03)
    const { page, jar, isConfirmed } = await this.#use(server, `/write/${item}/${isLarge ? 'large' : 'small'}`, visit)
    if (page?.user === undefined || !visit.mustExist) return
    if (isLarge) return this.#ledger.fail('no silent drop', 'a write that is too large gets a success')
    visit.jar = jar
    visit.items.set(item, isConfirmed ? this.#site.now : Infinity)
  }

  async #endAll(server: string, path: string, visits: readonly Visit[]): Promise<void> {
    for (const visit of visits) visit.mustExist = false
    const exchange = await this.#request(server, path)
    if (exchange.page?.outcome === 'met' && exchange.isConfirmed) this.#ledger.endedAll(visits, exchange)
  }

  async #administer(server: string): Promise<void> {
    const { random } = this.#site
    if (this.#clearedMs === Infinity || random.chance(0.93)) {
      return this.#ledger.checkListing(await this.#request(server, random.pick(['/all', '/length'])))
    }
    this.#clearedMs = Infinity
    await this.#endAll(server, '/clear', [...this.#ledger.visits])
    this.#clearedMs = this.#site.now
  }

  async #use(server: string, path: string, visit: Visit): Promise<Exchange> {
    const exchange = await this.#request(server, `${path}?of=${visit.user}&items=${[...visit.items.keys()]}`, visit.jar)
    this.#ledger.checkSession(visit, exchange)
    return exchange
  }

  async #request(server: string, path: string, jar?: Jar): Promise<Exchange> {
    const exchange = await this.#site.request(server, path, jar)
    if (exchange.isTimedOut) this.#ledger.fail('unknown is not absent', 'a request gets no response')
    return exchange
  }
}
