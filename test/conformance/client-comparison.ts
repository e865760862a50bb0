/**
 * Sends the same generated requests to express-session and to three members, of which one lags or stalls. Each kind of client must get
 * a response in bounded time, and must read its confirmed writes. drop-in-comparison.ts compares the options and the session API.
 */
import assert from 'node:assert/strict'
import type { Server } from 'node:http'
import type { ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { sleep } from '../../lib/base/runtime/time-limit.js'
import type { Cluster } from '../../lib/index.js'
import { BROWSER } from '../helpers/http-client.js'
import { until } from '../helpers/loopback-cluster.js'
import { SEED } from '../helpers/seed.js'
import { type RawResponse, send } from '../simulation/http/memory-http.js'
import { Browser, type Register } from './adapter-suite.js'
import { controlShop, type Order, SHOPS, type Shop } from './compared-shops.js'
import type { Group, SetUp, SimulatedGroup } from './set-ups.js'

/** Up to this lag, every confirmed write is read. */
const SHORT_LAG_MS = 100
/** No request may take longer. A login through a store takes about ten round trips, and each can go to the slow member. */
const RESPONSE_MS = 10_000
/** Replicas converge within about two seconds. */
const CONVERGE_MS = 3_000

/** How a client treats cookies. */
interface Client {
  /** Whether the request has the headers of a browser. `isOther`: a generated choice for each request. */
  isBrowser(isOther: boolean): boolean
  /** The `Set-Cookie` values that it stores. */
  keeps(cookies: readonly string[], isOther: boolean): readonly string[]
  /** Whether it has room for one cookie only. */
  readonly hasOneSlot?: boolean
}

const CLIENTS: Readonly<Record<string, Client>> = {
  'a browser': { isBrowser: () => true, keeps: cookies => cookies },
  'a jar without browser headers': { isBrowser: () => false, keeps: cookies => cookies },
  'the first cookie only': { isBrowser: () => false, keeps: cookies => cookies.slice(0, 1), hasOneSlot: true },
  'the last cookie only': { isBrowser: () => false, keeps: cookies => cookies.slice(-1), hasOneSlot: true },
  // An app, or a browser behind a CDN.
  'the session cookie only': {
    isBrowser: isOther => isOther,
    keeps: cookies => cookies.filter(one => !one.startsWith('tribeline_')),
  },
  // A rendering server and its browser take turns.
  'a forwarder that drops Set-Cookie': {
    isBrowser: isOther => !isOther,
    keeps: (cookies, isOther) => (isOther ? [] : cookies),
  },
}

interface Step extends Omit<Order, 'value'> {
  readonly member: number
  readonly isOther: boolean
}

/** What happens to one member. A stall begins when the first client reaches the step with the number `at`. */
type Fault = { readonly lagMs: number } | { readonly stallMs: number; readonly at: number }

const steps = fc.array(
  fc.record<Step>({
    action: fc.constantFrom('read', 'write', 'write', 'write', 'login', 'login', 'logout'),
    reply: fc.constantFrom('plain', 'redirect', 'stream', 'late'),
    member: fc.nat(2),
    isOther: fc.boolean(),
  }),
  { minLength: 6, maxLength: 10 },
)

/** The steps of each client. */
const scripts = fc.tuple(...Object.keys(CLIENTS).map(() => steps))

const FAULTS = {
  'a short lag': fc.record({ lagMs: fc.constantFrom(SHORT_LAG_MS, SHORT_LAG_MS, 50, 10) }),
  'a long lag': fc.record({ lagMs: fc.constantFrom(300, 600) }),
  'a stall': fc.record({ stallMs: fc.constantFrom(300, 900, 2_000), at: fc.nat(5) }),
}

/** One client with its cookies. */
class Visitor {
  readonly #client: Client
  readonly #jar = new Browser(0)

  constructor(client: Client) {
    this.#client = client
  }

  /** Resolves to the session that the response shows, or else to its status. */
  async visit(server: Server, step: Step, value: string): Promise<string> {
    const [client, jar] = [this.#client, this.#jar]
    // Only a client that gets the new cookie can log in.
    const isOther = step.isOther && step.action !== 'login'
    const cookie = [...jar.cookies].map(pair => pair.join('=')).join('; ')
    const headers = { ...(cookie !== '' && { cookie }), ...(client.isBrowser(isOther) && BROWSER) }
    const path = `/?action=${step.action}&reply=${step.reply}&value=${value}`
    const {
      status,
      body,
      location,
      cookies = [],
    } = await new Promise<RawResponse>(done => send(server, path, headers, done))
    const kept = client.keeps(cookies, isOther)
    if (kept.length > 0 && client.hasOneSlot === true) jar.cookies.clear()
    jar.keep(kept)
    if (status !== (step.reply === 'redirect' ? 303 : 200)) return `status ${status}`
    return location?.split('/').at(-1) ?? body
  }
}

/** All clients at once, under one fault. */
class Episode {
  readonly #group: Group | SimulatedGroup
  readonly #servers: readonly Server[]
  readonly #control = controlShop()
  readonly #fault: Fault
  readonly #slow: Cluster
  #resumesAtMs: number | undefined

  constructor(group: Group, servers: readonly Server[], fault: Fault) {
    this.#group = group
    this.#servers = servers
    this.#fault = fault
    // A session server, if the members that have the clients own no sessions.
    this.#slow = group.all.length > 4 ? group.all.at(-1)! : group.web[2]
  }

  async run(scripts: readonly Step[][]): Promise<void> {
    const [group, fault] = [this.#group, this.#fault]
    group.lag(this.#slow, 'lagMs' in fault ? fault.lagMs : 0)
    const running = Object.keys(CLIENTS).map((name, at) => this.#compare(name, scripts[at]!))
    const lastChecks = await group.settled(Promise.all(running))
    if (this.#isExact) return
    group.lag(this.#slow, 0)
    await group.elapse(Math.max(0, (this.#resumesAtMs ?? 0) - this.#nowMs) + CONVERGE_MS)
    await group.settled(Promise.all(lastChecks.map(check => check())))
  }

  get #isExact(): boolean {
    return 'lagMs' in this.#fault && this.#fault.lagMs <= SHORT_LAG_MS
  }

  get #nowMs(): number {
    return 'nowMs' in this.#group ? this.#group.nowMs() : performance.now()
  }

  /** Runs the steps of one client. Resolves to the check for the time after the fault. */
  async #compare(name: string, steps: readonly Step[]): Promise<() => Promise<void>> {
    const [ours, theirs] = [new Visitor(CLIENTS[name]!), new Visitor(CLIENTS[name]!)]
    // At longer faults, the manual allows 503, an aborted connection, and a state that the session had before.
    const allowed = new Set(['status 503', 'status 0'])
    let hasDiffered = false
    const check = async (step: Step, value = ''): Promise<string> => {
      const [found, right] = [await this.#ask(ours, step, value), await theirs.visit(this.#control, step, value)]
      const isExcused = !this.#isExact && (hasDiffered || allowed.has(found))
      assert.ok(found === right || isExcused, `${name} got ${found} in place of ${right} at ${JSON.stringify(step)}`)
      allowed.add(right)
      // A write may have gone to that old state, so express-session does not say any more what is right.
      hasDiffered ||= found !== right
      return found
    }
    const read = (member: number, isOther = false): Step => ({ action: 'read', reply: 'plain', member, isOther })
    for (const [at, step] of steps.entries()) {
      this.#stallAt(at)
      await check(step, `v${at}`)
      // This reads the write at once, and leaves a copy in the cache of that member.
      if (this.#isExact || at % 2 === 1) await check(read(step.member === 2 ? 0 : 2, at % 3 === 0))
    }
    return async () => {
      allowed.clear()
      const found = [await check(read(0)), await check(read(1)), await check(read(2))]
      assert.ok(new Set(found).size === 1 && !found[0]!.startsWith('status'), `${name} finally got ${found.join()}`)
    }
  }

  #stallAt(step: number): void {
    const fault = this.#fault
    if (!('stallMs' in fault) || step !== fault.at || this.#resumesAtMs !== undefined) return
    ;(this.#group as SimulatedGroup).pause(this.#slow, fault.stallMs)
    this.#resumesAtMs = this.#nowMs + fault.stallMs
  }

  async #ask(visitor: Visitor, step: Step, value: string): Promise<string> {
    const { web } = this.#group
    // A stalled process reads no request.
    const stalledMs = web[step.member] === this.#slow ? (this.#resumesAtMs ?? 0) - this.#nowMs : 0
    if (stalledMs > 0) await sleep((this.#group as SimulatedGroup).clockOf(web[0]), stalledMs)
    const sinceMs = this.#nowMs
    const found = await visitor.visit(this.#servers[step.member]!, step, value)
    assert.ok(this.#nowMs - sinceMs <= RESPONSE_MS, `A response took ${this.#nowMs - sinceMs} ms`)
    return found
  }
}

/** Compares one episode for each kind of fault. On real time there is only the longest short lag, on the link to the database. */
export async function compareClients(
  t: ExecutionContext,
  group: Group | SimulatedGroup,
  shop: Shop,
  seed: number,
): Promise<void> {
  const servers = await Promise.all(group.web.map(member => shop.serve(t, member)))
  const all = 'nowMs' in group ? FAULTS : { 'a short lag': fc.constant({ lagMs: SHORT_LAG_MS }) }
  for (const [at, [name, faults]] of Object.entries<fc.Arbitrary<Fault>>(all).entries()) {
    const property = fc.property(faults, scripts, (fault, steps) => new Episode(group, servers, fault).run(steps))
    // A failure can leave the group in any state, so a shorter example would prove nothing.
    const options = { seed: seed + at, numRuns: 1, endOnFailure: true }
    await t.notThrowsAsync(fc.assert(property, options), `With ${name}`)
  }
}

/** Adds the comparison for a real database, with the drop-in and with the store for express-session. */
export function compareClientsOnRealTime(test: Register, setUp: SetUp): void {
  test(`${setUp.name}: each client gets the same results as with express-session`, async t => {
    const group = await setUp.start(t)
    await until(() => group.web.every(({ members }) => members.length === 2))
    await Promise.all(SHOPS.slice(0, 2).map((shop, at) => compareClients(t, group, shop, SEED + at)))
  })
}
