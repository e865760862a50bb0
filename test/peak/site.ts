import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { type LoopbackGroup, loopbackGroup } from '../../bench/harness/loopback.js'
import { Worker } from '../../bench/harness/worker.js'
import { BROWSER } from '../helpers/http-client.js'
import { until } from '../helpers/loopback-cluster.js'
import { WebBrowser } from '../helpers/web-browser.js'
import type { Application, PeakOrders } from './server.js'

const ORIGIN = 'http://shop.test/'
const TRAFFIC_MS_MAX = 120_000

/** The fault of a hit whose count lacks an earlier one, so that it could pass a limit. */
export const UNCOUNTED = 'an uncounted hit'

/** The pages of a visit, with their right responses. `replay` sends the cookies from before the logout. */
type Visit = (key: string) => (readonly [page: string, text: string])[]

const user: Visit = key => [
  ['login', `${key} 0`],
  ['add', `${key} 1`],
  ['read', `${key} 1`],
  ['add', `${key} 2`],
  ['read', `${key} 2`],
  ['logout', 'nobody'],
  ['replay', 'nobody'],
]

const VISITS: Record<Kind, Visit> = {
  browser: user,
  /** It keeps only the session cookie. */
  api: user,
  cache: key => [
    ['set', 'true'],
    ['get', key],
    ['delete', 'true'],
    ['get', 'undefined'],
  ],
  writer: () => [['set', 'true']],
  limiter: () => ['1', '2', '3'].map(hits => ['hit', hits]),
  /** Its page is behind the session middleware. */
  guest: () => [['read', 'nobody']],
  /** Its page is before the session middleware. */
  public: key => [['public', key]],
}

/** A kind of visitor. */
export type Kind = 'browser' | 'api' | 'cache' | 'writer' | 'limiter' | 'guest' | 'public'

/** A process of the site. */
export interface Server {
  readonly worker: Worker<PeakOrders>
  readonly port: number
}

/** Real servers behind a round-robin load balancer, and visitors who check every response. */
export class Site {
  /** Those that get requests. */
  readonly servers: Server[] = []
  /** How often each wrong response, failed probe or harmful event has occurred since the rush began. */
  readonly faults: Record<string, number> = {}
  readonly warnings: Set<string> = new Set()
  /** The number of right responses. */
  served = 0
  readonly #t: ExecutionContext
  readonly #application: Application
  readonly #group: LoopbackGroup
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 4_096 })
  readonly #workers: Worker<PeakOrders>[] = []
  readonly #loops: Promise<unknown>[] = []
  #untilMs = performance.now() + TRAFFIC_MS_MAX
  #requests = 0
  #visits = 0

  constructor(t: ExecutionContext, application: Application = {}, group: LoopbackGroup = loopbackGroup(5)) {
    this.#t = t
    this.#application = application
    this.#group = group
    t.teardown(() => {
      this.#untilMs = 0
      for (const worker of this.#workers) worker.kill()
      this.#agent.destroy()
    })
  }

  /** Starts a server, which gets no requests yet. */
  async open(): Promise<Server> {
    const worker = new Worker<PeakOrders>('../test/peak/server.js', ['--no-warnings'])
    const name = `web${this.#workers.push(worker)}`
    worker.onTold = what =>
      /^TRIBELINE_/.test(String(what)) ? this.warnings.add(String(what)) : this.#fault(String(what))
    return { worker, port: await worker.ask('open', { ...this.#application, name, group: this.#group }) }
  }

  /** Starts servers, and sends them requests as soon as they are ready. */
  async add(count = 1): Promise<Server[]> {
    return await times(count, async () => {
      const server = await this.open()
      await until(() => this.isReady(server))
      this.servers.push(server)
      return server
    })
  }

  async isReady(server: Server): Promise<boolean> {
    return (await this.get(server, '/ready')) === '{"ready":true}'
  }

  /** Resolves with the body, or with a status other than 200, or with the code of an error. */
  async get({ port }: Server, path: string, headers: Record<string, string> = {}, jar?: WebBrowser): Promise<string> {
    try {
      const sent = get({
        host: '127.0.0.1',
        port,
        path,
        headers,
        agent: this.#agent,
        signal: AbortSignal.timeout(30_000),
      })
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      jar?.keep(ORIGIN, response.headers['set-cookie'] ?? [])
      const text = (await response.toArray()).join('')
      return response.statusCode === 200 ? text : `status ${response.statusCode}`
    } catch (error) {
      return String((error as NodeJS.ErrnoException).code)
    }
  }

  /** So many visitors arrive at once, and ask for one page after the other until {@link calm}. */
  async rush(visitors: number, kinds: readonly Kind[], only?: Server): Promise<void> {
    // Node accepts one connection in each turn of its event loop, which would soften the rush.
    for (const server of this.servers) await times(visitors + 10, () => this.isReady(server))
    for (let at = 0; at < visitors; at++)
      this.#repeat(() => this.visit(kinds[at % kinds.length]!, only && (() => only)))
    const probe = async (server: Server): Promise<void> => {
      if (!(await this.isReady(server)) && this.servers.includes(server)) this.#fault('a failed probe')
    }
    this.#repeat(() => Promise.all([...this.servers.map(probe), delay(200)]))
  }

  /** Resolves after so many further right responses. */
  async serve(count: number): Promise<void> {
    const total = this.served + count
    await until(() => this.served >= total, 60_000)
  }

  /** Ends the traffic, and waits for its last responses. */
  async calm(): Promise<void> {
    this.#untilMs = 0
    await Promise.all(this.#loops)
  }

  /** A visit ends at its first fault. `choose` replaces the load balancer. */
  async visit(kind: Kind, choose?: (page: string) => Server | Promise<Server>): Promise<void> {
    const key = `visitor${this.#visits++}`
    const jar = new WebBrowser(Date.now)
    let cookie = ''
    for (const [page, right] of VISITS[kind](key)) {
      if (performance.now() > this.#untilMs) return
      if (page !== 'replay') cookie = jar.header(ORIGIN)
      const headers = kind === 'api' ? { cookie: /connect\.sid=[^;]*/.exec(cookie)?.[0] ?? '' } : { ...BROWSER, cookie }
      const server = (await choose?.(page)) ?? this.servers[this.#requests++ % this.servers.length]!
      const text = await this.get(server, `/${page === 'replay' ? 'read' : page}/${key}`, headers, jar)
      if (page === 'hit' && Number(text) < Number(right)) return this.#fault(UNCOUNTED)
      if (text !== right) return this.#fault(`${kind} ${page}: ${text.replace(key, 'visitor')}`)
      this.served++
      await delay(20)
    }
  }

  #repeat(work: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (performance.now() < this.#untilMs) await Promise.all([work(), delay(100)])
    }
    this.#loops.push(loop())
  }

  #fault(what: string): void {
    if (this.#loops.length === 0) return
    if (!(what in this.faults))
      this.#t.log(`${what}, first after ${this.served} responses, with ${this.servers.length} servers`)
    this.faults[what] = (this.faults[what] ?? 0) + 1
  }
}

function times<T>(count: number, work: () => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, work))
}
