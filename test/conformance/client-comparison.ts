/**
 * Sends the same generated requests to express-session and to three members, of which one lags or stalls. Each kind of client must get
 * a response in bounded time, and must read its confirmed writes. drop-in-comparison.ts compares the options and the session API.
 */
import assert from 'node:assert/strict'
import type { Server } from 'node:http'
import type { ExecutionContext } from 'ava'
import fc from 'fast-check'
import { BROWSER } from '../helpers/http-client.js'
import { type RawResponse, send } from '../simulation/http/memory-http.js'
import { Browser } from './adapter-suite.js'
import { controlShop, type Order, type Shop } from './compared-shops.js'
import type { Group, SimulatedGroup } from './set-ups.js'

/** Up to this lag, every confirmed write is read. */
const SHORT_LAG_MS = 100
/** No request may take longer. A login has several writes, and each can wait for a stalled owner. */
const RESPONSE_MS = 5_000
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

/** What happens to one member. A stall begins before the step with the number `at`. */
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

const FAULTS = {
  'a short lag': fc.record({ lagMs: fc.constantFrom(SHORT_LAG_MS, 50, 10) }),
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

  /** Resolves to the status and, if it is 200, the body. */
  async visit(server: Server, step: Step, value: string): Promise<string> {
    const [client, jar] = [this.#client, this.#jar]
    // Only a client that gets the new cookie can log in.
    const isOther = step.isOther && step.action !== 'login'
    const cookie = [...jar.cookies].map(pair => pair.join('=')).join('; ')
    const headers = { ...(cookie !== '' && { cookie }), ...(client.isBrowser(isOther) && BROWSER) }
    const path = `/?action=${step.action}&reply=${step.reply}&value=${value}`
    const { status, body, cookies = [] } = await new Promise<RawResponse>(done => send(server, path, headers, done))
    const kept = client.keeps(cookies, isOther)
    if (kept.length > 0 && client.hasOneSlot === true) jar.cookies.clear()
    jar.keep(kept)
    return status === 200 ? `200 ${body}` : String(status)
  }
}

/** The servers of one test. */
interface Site {
  readonly group: Group | SimulatedGroup
  readonly servers: readonly Server[]
  readonly control: Server
}

/** Runs the steps of one client. */
async function compare({ group, servers, control }: Site, client: Client, all: Step[], fault: Fault): Promise<void> {
  // A session server if there are any, because the members with clients own no sessions then.
  const slow = group.all.at(group.all.length > 4 ? -1 : 2)!
  const isExact = 'lagMs' in fault && fault.lagMs <= SHORT_LAG_MS
  const nowMs = (): number => ('nowMs' in group ? group.nowMs() : performance.now())
  const [ours, theirs] = [new Visitor(client), new Visitor(client)]
  /** What the session has been, with express-session. */
  const states = new Set(['200 nobody nothing'])
  let hasDiffered = false
  let resumesAtMs = 0

  async function ask(step: Step, value = ''): Promise<[found: string, right: string]> {
    // A stalled process reads no request.
    if (group.web[step.member] === slow && nowMs() < resumesAtMs) await group.elapse(resumesAtMs - nowMs())
    const sinceMs = nowMs()
    const found = await group.settled(ours.visit(servers[step.member]!, step, value))
    assert.ok(nowMs() - sinceMs <= RESPONSE_MS, `A response took ${nowMs() - sinceMs} ms`)
    return [found, await theirs.visit(control, step, value)]
  }

  function check([found, right]: [string, string]): void {
    states.add(right)
    if (isExact) assert.equal(found, right)
    // The manual allows 503, an aborted connection and an old state. Writes can then go to that old state.
    else if (!hasDiffered) assert.ok([right, '503', '0', ...states].includes(found), `${found} in place of ${right}`)
    hasDiffered ||= found !== right
  }

  const read = (member: number, isOther = false): Step => ({ action: 'read', reply: 'plain', member, isOther })
  if ('lagMs' in fault) group.lag(slow, fault.lagMs)
  for (const [at, step] of all.entries()) {
    if ('stallMs' in fault && fault.at === at) {
      ;(group as SimulatedGroup).pause(slow, fault.stallMs)
      resumesAtMs = nowMs() + fault.stallMs
    }
    check(await ask(step, `v${at}`))
    // This reads the write at once, and leaves a copy in the cache of that member.
    if (isExact || at % 2 === 1) check(await ask(read(step.member === 2 ? 0 : 2, at % 3 === 0)))
  }
  if (isExact) return
  group.lag(slow, 0)
  await group.elapse(Math.max(0, resumesAtMs - nowMs()) + CONVERGE_MS)
  const [first, right] = await ask(read(0))
  assert.match(first, /^200 /)
  if (!hasDiffered) assert.equal(first, right)
  for (const member of [1, 2]) assert.equal((await ask(read(member)))[0], first, 'The members have not converged')
}

async function siteOf(t: ExecutionContext, group: Group, shop: Shop): Promise<Site> {
  const servers = await Promise.all(group.web.map(member => shop.serve(t, member)))
  return { group, servers, control: controlShop() }
}

/** Compares each client under each kind of fault, `numRuns` times. */
export async function compareClients(
  t: ExecutionContext,
  group: SimulatedGroup,
  shop: Shop,
  { seed, numRuns }: { readonly seed: number; readonly numRuns: number },
): Promise<void> {
  const site = await siteOf(t, group, shop)
  for (const [kind, faults] of Object.entries(FAULTS)) {
    for (const [name, client] of Object.entries(CLIENTS)) {
      const property = fc.asyncProperty(steps, faults, (all, fault) => compare(site, client, all, fault))
      // A failure can leave the group in any state, so a shorter example would prove nothing.
      const options = { seed: seed++, numRuns, includeErrorInReport: true, endOnFailure: true }
      await t.notThrowsAsync(fc.assert(property, options), `${name}, with ${kind}`)
    }
  }
}

/** The same on real time, where only the link to the database can lag. All clients run at once. */
export async function compareClientsOnRealTime(
  t: ExecutionContext,
  group: Group,
  shop: Shop,
  seed: number,
): Promise<void> {
  const site = await siteOf(t, group, shop)
  await Promise.all(
    Object.entries(CLIENTS).map(([name, client], at) => {
      const [all] = fc.sample(steps, { seed: seed + at, numRuns: 1 })
      return t.notThrowsAsync(compare(site, client, all!, { lagMs: SHORT_LAG_MS }), name)
    }),
  )
}
