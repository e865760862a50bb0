import { Agent, type IncomingMessage, request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { ATTEMPTS_HEADER, type CartState, GAVE_UP_HEADER, ROUTE_COOKIE, STEP_HEADER, STEPS_KEPT } from './protocol.js'

const RAMP_MS = 2_000
/** How long to wait for further clients after the last one got its session. */
const PATIENCE_MS = 30_000
/** How many failures are listed. */
const FAILURES_MAX = 50

/** One browser: its cookies, and the writes that the servers acknowledged. */
export interface Client {
  readonly cookies: Map<string, string>
  /** The session of the last write that succeeded. */
  sessionId: string | undefined
  /**
   * The last writes of which the answer said that a second node has them, at most `STEPS_KEPT`. A write that was found
   * missing is removed, so that it counts once.
   */
  acknowledged: readonly number[]
  /** The write under way or to be repeated. */
  step: number
  lastNode: string
  lost: boolean
}

/** How the clients behave. */
export interface LoadOptions {
  /** Shortest and longest pause between an answer and the next request, in milliseconds. Default 700 and 1300. */
  readonly thinkMs?: readonly [number, number]
  /** The share of requests that only read, from 0 to 1. Default 0. */
  readonly reads?: number
  /** Whether the clients keep connections open from one request to the next. Default true. */
  readonly keepAlive?: boolean
  /** How many requests can be under way. Further clients wait for their turn, so slow servers get less load. Default: no limit. */
  readonly requestsMax?: number
  /** How long a client waits for an answer. Default 10,000. */
  readonly timeoutMs?: number
}

/** What the clients saw. */
export interface LoadFigures {
  requests: number
  /** Requests that ended in an error, including the requests at a node that was being killed. */
  clientErrors: number
  /** Errors of writes, and of reads, that were under way at a node when it was killed (see `doom`). */
  doomedWriteErrors: number
  doomedReadErrors: number
  /** Requests that were under way at a killed node, whether they ended in an error or were repeated elsewhere. */
  doomed: number
  /** Reads whose answer lacked an acknowledged write. */
  staleReads: number
  /** Sessions that a server did not know any more. */
  lostSessions: number
  /** Acknowledged writes that a later answer did not contain. */
  lostWrites: number
  /** Writes that no second node acknowledged in time. The answer said so, and they do not count as lost. */
  unconfirmedWrites: number
  /** The longest time to an answer, in milliseconds, of requests that the first node answered. */
  longestDirectMs: number
}

/** One request under way. */
interface Call {
  /** The node that its route cookie names. */
  readonly route: string | undefined
  doomed: boolean
}

/** A bounded load. Each client writes, waits for the answer, pauses, and checks that no acknowledged write is missing. */
export class Load {
  readonly clients: readonly Client[]
  readonly figures: LoadFigures = {
    requests: 0,
    clientErrors: 0,
    doomedWriteErrors: 0,
    doomedReadErrors: 0,
    doomed: 0,
    staleReads: 0,
    lostSessions: 0,
    lostWrites: 0,
    unconfirmedWrites: 0,
    longestDirectMs: 0,
  }
  /** Why requests failed, and how often. */
  readonly reasons: Map<string, number> = new Map()
  /** The first 50 failures: the time, the request, its node and the error. */
  readonly failures: string[] = []
  readonly #agent: Agent
  readonly #port: number
  readonly #options: Required<LoadOptions>
  readonly #underWay = new Set<Call>()
  /** The clients that wait because of `requestsMax`. */
  readonly #queue: (() => void)[] = []
  #turns = 0
  #doomedRoute: string | undefined
  #running = false
  #done: Promise<unknown> = Promise.resolve()
  #watch: { readonly dead: string; readonly since: number; resolve: (ms: number) => void } | undefined

  constructor(port: number, sessions: number, options: LoadOptions = {}) {
    this.#port = port
    this.#options = {
      thinkMs: [700, 1_300],
      reads: 0,
      keepAlive: true,
      requestsMax: Infinity,
      timeoutMs: 10_000,
      ...options,
    }
    this.#agent = new Agent({ keepAlive: this.#options.keepAlive, maxSockets: 512 })
    this.clients = Array.from({ length: sessions }, () => ({
      cookies: new Map(),
      sessionId: undefined,
      acknowledged: [],
      step: 1,
      lastNode: '',
      lost: false,
    }))
  }

  /** Starts all clients, spread over the first two seconds. After `stop` they go on with their sessions. */
  start(): void {
    this.#running = true
    this.#done = Promise.all(
      this.clients.map(async (client, index) => {
        await delay((index / this.clients.length) * RAMP_MS)
        while (this.#running) {
          if (++this.#turns > this.#options.requestsMax) await new Promise<void>(start => this.#queue.push(start))
          if (this.#running) await this.#turn(client)
          this.#turns--
          this.#queue.shift()?.()
          await delay(this.#think())
        }
      }),
    )
  }

  /** Resolves when every client has its last answer. */
  async stop(): Promise<void> {
    this.#running = false
    await this.#done
    this.#agent.destroy()
  }

  /** How many clients have at least one acknowledged write. */
  get started(): number {
    return this.clients.filter(client => client.acknowledged.length > 0).length
  }

  /**
   * Resolves when every client has a session, however long a busy machine takes for that, or after `stop`.
   *
   * @param patienceMs After so many milliseconds in which no further client got one, it gives up.
   * @throws with the number of clients that have a session, and why requests failed
   */
  async allStarted(patienceMs: number = PATIENCE_MS): Promise<void> {
    let most = 0
    for (let since = Date.now(); this.#running && this.started < this.clients.length; await delay(100)) {
      if (this.started > most) {
        most = this.started
        since = Date.now()
      }
      if (Date.now() - since <= patienceMs) continue
      const reasons = [...this.reasons].map(([reason, count]) => `; ${count} x ${reason}`).join('')
      const clients = `${most} of ${this.clients.length} clients have a session`
      throw new Error(`${clients}, and for ${patienceMs} ms no other got one${reasons}`)
    }
  }

  /** Forgets the longest answer so far. */
  resetLongest(): void {
    this.figures.longestDirectMs = 0
  }

  /** Milliseconds from `since` to the first success of a client whose last answer came from `dead`. */
  failover(dead: string, since: number): Promise<number> {
    return new Promise(resolve => {
      this.#watch = { dead, since, resolve }
    })
  }

  /** Until `spare`, errors of requests at `node` are counted as doomed, because the node is being killed. */
  doom(node: string): void {
    this.#doomedRoute = node
    for (const call of this.#underWay) this.#mark(call)
  }

  /** The node is dead: requests from now on must not fail. */
  spare(): void {
    this.#doomedRoute = undefined
  }

  /** Sends every client to this node from now on, as long as the balancer agrees. */
  moveTo(node: string): void {
    for (const client of this.clients) client.cookies.set(ROUTE_COOKIE, node)
  }

  #think(): number {
    const [least, most] = this.#options.thinkMs
    return least + Math.random() * (most - least)
  }

  #mark(call: Call): void {
    if (call.doomed || call.route !== this.#doomedRoute) return
    call.doomed = true
    this.figures.doomed++
  }

  async #turn(client: Client): Promise<void> {
    const startedAt = Date.now()
    const reads = client.acknowledged.length > 0 && Math.random() < this.#options.reads
    const call: Call = { route: client.cookies.get(ROUTE_COOKIE), doomed: false }
    this.figures.requests++
    this.#underWay.add(call)
    if (this.#doomedRoute !== undefined) this.#mark(call)
    try {
      const { state, attempts } = await this.#ask(client, reads)
      if (attempts === 1) this.figures.longestDirectMs = Math.max(this.figures.longestDirectMs, Date.now() - startedAt)
      this.#failedOver(client, state)
      if (!reads) this.#check(client, state)
      else if (missing(client.acknowledged, state).length > 0) this.figures.staleReads++
      client.lastNode = state.node
    } catch (error) {
      this.figures.clientErrors++
      if (call.doomed) this.figures[reads ? 'doomedReadErrors' : 'doomedWriteErrors']++
      const reason = error instanceof Error ? error.message : String(error)
      this.reasons.set(reason, (this.reasons.get(reason) ?? 0) + 1)
      if (this.failures.length < FAILURES_MAX) {
        const when = `${new Date().toISOString()}, after ${Date.now() - startedAt} ms`
        const what = `${reads ? 'read' : `write ${client.step}`} for ${call.route ?? 'any node'}`
        this.failures.push(`${when}: ${what}${call.doomed ? ', which was being killed' : ''}: ${reason}`)
      }
    } finally {
      this.#underWay.delete(call)
    }
  }

  #check(client: Client, state: CartState): void {
    const told = [...client.acknowledged, client.step].slice(-STEPS_KEPT)
    const id = sessionId(client)
    const isNew = id !== client.sessionId
    client.sessionId = id
    if (isNew && client.acknowledged.length > 0) {
      if (!client.lost) this.figures.lostSessions++
      client.lost = true
    } else if (!client.lost) this.figures.lostWrites += missing(told, state).length
    if (state.isConfirmed === false) this.figures.unconfirmedWrites++
    client.acknowledged = told.filter(
      step => state.steps.includes(step) && (step !== client.step || state.isConfirmed !== false),
    )
    client.step++
  }

  #failedOver(client: Client, state: CartState): void {
    const watch = this.#watch
    if (!watch || client.lastNode !== watch.dead || state.node === watch.dead) return
    this.#watch = undefined
    watch.resolve(Date.now() - watch.since)
  }

  #ask(client: Client, reads: boolean): Promise<{ state: CartState; attempts: number }> {
    return new Promise((resolve, reject) => {
      const cookie = cookieHeader(client)
      // The clients stand for browsers, whose writes need not wait for all members.
      const usual = { cookie, 'sec-fetch-site': 'same-origin' }
      const headers = reads ? usual : { ...usual, [STEP_HEADER]: String(client.step), 'content-length': '0' }
      const options = {
        host: '127.0.0.1',
        port: this.#port,
        path: reads ? '/session' : '/write',
        method: reads ? 'GET' : 'POST',
        agent: this.#agent,
        headers,
      }
      const req = request({ ...options, timeout: this.#options.timeoutMs }, res => {
        // Also from an error: a server that lacks the client's last write says there whether to wait for it again.
        takeCookies(client, res)
        if (res.statusCode !== 200) {
          res.resume()
          const why = res.headers[GAVE_UP_HEADER] === undefined ? '' : ' from the balancer: no server answered in time'
          return reject(new Error(`Status ${res.statusCode}${why}`))
        }
        readJson(res)
          .then(state => resolve({ state: state as CartState, attempts: Number(res.headers[ATTEMPTS_HEADER] ?? 1) }))
          .catch(reject)
      })
      req.on('timeout', () => req.destroy(new Error(`No answer within ${this.#options.timeoutMs / 1_000} s`)))
      req.on('error', reject)
      req.end()
    })
  }
}

/** The writes that this state lacks. It lists only its last `STEPS_KEPT` writes, so older ones do not count as missing. */
export function missing(writes: readonly number[], { steps }: CartState): number[] {
  const oldest = steps.length < STEPS_KEPT ? 0 : Math.min(...steps)
  return writes.filter(step => step >= oldest && !steps.includes(step))
}

/** The session id inside the signed cookie; undefined before the first answer. */
export function sessionId(client: Client): string | undefined {
  const cookie = client.cookies.get('sid')
  return cookie === undefined ? undefined : /^s:(.*)\.[^.]*$/.exec(decodeURIComponent(cookie))?.[1]
}

function cookieHeader({ cookies }: Client): string {
  return [...cookies].map(([name, value]) => `${name}=${value}`).join('; ')
}

/** Stores the cookies of a response. */
function takeCookies(client: Client, res: IncomingMessage): void {
  for (const line of res.headers['set-cookie'] ?? []) {
    const [pair = ''] = line.split(';', 1)
    const equals = pair.indexOf('=')
    const [name, value] = [pair.slice(0, equals), pair.slice(equals + 1)]
    if (value === '') client.cookies.delete(name)
    else client.cookies.set(name, value)
  }
}

async function readJson(res: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  for await (const chunk of res as AsyncIterable<Buffer>) chunks.push(chunk)
  return JSON.parse(Buffer.concat(chunks).toString('utf8'))
}
