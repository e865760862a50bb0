import test from 'ava'
import { BetterRoute } from '../../../lib/http/cookies/better-route.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { type Launch, SimCluster } from '../../../lib/testing/sim-cluster.js'

const MINUTE_MS = 60_000
const STEP_MS = 500

/** Whether the load balancer sends clients where their cookie leads. */
type Balancer = 'sticky' | 'random'

/** Members with browsers in front, which ask for a page every few seconds. */
class Shop {
  readonly sim: SimCluster<Cluster>
  balancer: Balancer = 'sticky'
  /** Members that the load balancer does not know yet. */
  readonly unknown = new Set<string>()
  readonly #browsers: { readonly id: string; route: string | undefined; nextMs: number; movedMs: number }[] = []
  redirects = 0
  #nowMs = 0
  #seed = 1
  /** Clients that a member sent away within a minute after the last time. */
  readonly restless: string[] = []

  constructor(seed: number, options: (name: string) => ClusterOptions = () => ({ rebalance: {} })) {
    const launch = ({ name, runtime }: Launch): Promise<Cluster> => createCluster({ ...options(name), name, runtime })
    this.sim = new SimCluster<Cluster>({ seed, launch })
  }

  open(browsers: number): void {
    for (let at = 0; at < browsers; at++) {
      const id = `session-${this.#browsers.length}`
      this.#browsers.push({ id, route: undefined, nextMs: this.#nowMs + this.#random(5_000), movedMs: -MINUTE_MS })
    }
  }

  /** Runs until the browsers are spread like this, for `within` ms at most. Returns how long it took. */
  async until(isGood: (clients: Readonly<Record<string, number>>) => boolean, within: number): Promise<number> {
    const start = this.#nowMs
    while (!isGood(this.clients())) {
      if (this.#nowMs - start > within) throw new Error(`Still ${JSON.stringify(this.clients())}`)
      await this.run(STEP_MS)
    }
    return this.#nowMs - start
  }

  async run(ms: number): Promise<void> {
    for (const end = this.#nowMs + ms; this.#nowMs < end; this.#nowMs += STEP_MS) {
      for (const browser of this.#browsers) {
        if (browser.nextMs > this.#nowMs) continue
        browser.nextMs = this.#nowMs + 1_000 + this.#random(9_000)
        const { id, route } = browser
        const server = this.#serverFor(route)
        if (server.rebalancer?.sendsAway(id, route) === true) this.redirects++
        const next = new BetterRoute(server.name, server).of(id, route, id)
        if (next !== server.name) {
          if (this.#nowMs - browser.movedMs < MINUTE_MS) this.restless.push(id)
          browser.movedMs = this.#nowMs
        }
        browser.route = next
      }
      await this.sim.run(STEP_MS)
    }
  }

  /** How many browsers have the cookie of each member. */
  clients(): Record<string, number> {
    const counts = Object.fromEntries(this.sim.members.map(({ name }) => [name, 0]))
    for (const { route } of this.#browsers) if (route !== undefined) counts[route] = (counts[route] ?? 0) + 1
    return counts
  }

  async close(): Promise<void> {
    for (const { name } of this.sim.members) this.sim.crash(name)
    await this.sim.run(100)
  }

  #serverFor(route: string | undefined): Cluster {
    const known = this.sim.members.filter(({ name, node }) => node !== undefined && !this.unknown.has(name))
    const named = this.balancer === 'sticky' ? known.find(({ name }) => name === route) : undefined
    return (named ?? known[this.#random(known.length)])?.node as Cluster
  }

  /** A whole number below `end`, the same in each run. */
  #random(end: number): number {
    this.#seed = (this.#seed * 48_271) % 2_147_483_647
    return this.#seed % end
  }
}

/** Whether each member has its share, by 5 % or one client. */
function fits(...weights: readonly number[]): (clients: Readonly<Record<string, number>>) => boolean {
  const all = weights.reduce((sum, weight) => sum + weight)
  return clients => {
    const counts = Object.values(clients)
    const total = counts.reduce((sum, count) => sum + count, 0)
    return counts.every((count, at) => {
      const share = (total * (weights[at] as number)) / all
      return Math.abs(count - share) <= Math.max(1, 0.05 * share) + 1
    })
  }
}

test('a new member gets its share, although the load balancer knows it late, and then nobody moves', async t => {
  const shop = new Shop(1)
  await shop.sim.started('a', 'b', 'c')
  shop.open(300)
  await shop.until(fits(1, 1, 1), 60_000)
  shop.unknown.add('d')
  await shop.sim.started('d')
  await shop.run(20_000)
  t.true((shop.clients()['d'] ?? 0) <= 3, 'a few were sent to try')
  shop.unknown.delete('d')
  const ms = await shop.until(fits(1, 1, 1, 1), 60_000)
  t.true(ms <= 30_000, `${ms}`)
  const moved = (): number =>
    shop.sim.members.reduce((sum, { node }) => sum + (node?.rebalancer?.stats().movedAway ?? 0), 0)
  await shop.run(20_000)
  const before = moved()
  await shop.run(2 * MINUTE_MS)
  t.true(moved() - before <= 5, `${moved() - before} moved although all had their share`)
  t.deepEqual(shop.restless, [])
  t.true(shop.sim.members.every(({ node }) => node?.rebalancer?.stats().stopped === undefined))
  await shop.close()
})

test('shares follow weights, and the clients of a member that died are spread', async t => {
  const shop = new Shop(2, name => ({ rebalance: { weight: name === 'c' ? 2 : 1 } }))
  await shop.sim.started('a', 'b', 'c')
  shop.open(200)
  await shop.until(fits(1, 1, 2), 60_000)
  shop.sim.crash('b')
  await shop.run(15_000)
  await shop.until(({ a = 0, c = 0 }) => Math.abs(c - 2 * a) < 20, 2 * MINUTE_MS)
  t.deepEqual(
    shop.sim.members.filter(({ node }) => node?.rebalancer?.stats().stopped !== undefined),
    [],
  )
  await shop.close()
})

test('pages are redirected, and other responses leave the client where it is', async t => {
  const shop = new Shop(5, () => ({ rebalance: { how: 'redirect' } }))
  await shop.sim.started('a', 'b')
  shop.open(100)
  await shop.run(10_000)
  await shop.sim.started('c')
  await shop.until(fits(1, 1, 1), 60_000)
  const moved = shop.sim.members.reduce((sum, { node }) => sum + (node?.rebalancer?.stats().movedAway ?? 0), 0)
  t.true(moved >= 30)
  t.is(shop.redirects, moved)
  await shop.close()
})

test('a member that drains gives its clients away before it leaves', async t => {
  const shop = new Shop(6)
  const [a] = await shop.sim.started('a', 'b', 'c')
  shop.open(90)
  await shop.until(fits(1, 1, 1), 60_000)
  void a?.drain({ graceMs: 12_000 })
  await shop.until(({ a = 0 }) => a === 0, 11_500)
  t.is(a?.state, 'draining')
  await shop.close()
})

test('web servers in front of session servers share their clients', async t => {
  const shop = new Shop(7, name =>
    name.startsWith('web')
      ? { sessions: { manager: 'backup', weight: 0 }, rebalance: {} }
      : { sessions: { manager: 'backup' } },
  )
  const keepers = ['keeper1', 'keeper2']
  for (const name of keepers) shop.unknown.add(name)
  const [web1] = await shop.sim.started('web1', ...keepers)
  web1?.serve()
  shop.open(100)
  await shop.run(20_000)
  const [web2] = await shop.sim.started('web2')
  web2?.serve()
  await shop.until(({ web2 = 0 }) => Math.abs(web2 - 50) <= 3, 60_000)
  t.deepEqual(
    keepers.map(name => shop.clients()[name]),
    [0, 0],
  )
  await shop.close()
})

test('any member switches it off and on for all, also for members that join later', async t => {
  const shop = new Shop(3)
  const [a] = await shop.sim.started('a', 'b')
  shop.open(100)
  await shop.run(20_000)
  a?.rebalancer?.setOn(false)
  await shop.sim.started('c')
  await shop.run(20_000)
  t.deepEqual(
    shop.sim.members.map(({ node }) => node?.rebalancer?.isOn),
    [false, false, false],
  )
  t.is(shop.clients()['c'], 0)
  shop.sim.node('c').rebalancer?.setOn(true)
  await shop.until(fits(1, 1, 1), 60_000)
  await shop.close()
  t.pass()
})

test('if it is switched off, clients that come back are no fault', async t => {
  const shop = new Shop(8, name => ({ rebalance: { weight: name === 'a' ? 1 : 3 } }))
  const [a] = await shop.sim.started('a', 'b')
  const heard: unknown[] = []
  a?.rebalancer?.on('moved', (clients, to) => heard.push(clients > 0, to))
  shop.open(200)
  await shop.run(10_000)
  t.deepEqual(heard.slice(0, 2), [true, 'b'])
  a?.rebalancer?.setOn(false)
  shop.balancer = 'random'
  await shop.run(MINUTE_MS)
  t.true((a?.rebalancer?.stats().returned ?? 0) > 10)
  t.is(a?.rebalancer?.stats().stopped, undefined)
  await shop.close()
})

test('members stop moving clients that come back, and say so once', async t => {
  const shop = new Shop(4, name => ({ rebalance: { weight: name === 'a' ? 1 : 3 } }))
  const [a] = await shop.sim.started('a', 'b')
  const reasons: string[] = []
  a?.rebalancer?.on('stopped', reason => reasons.push(reason))
  shop.balancer = 'random'
  shop.open(200)
  await shop.run(3 * MINUTE_MS)
  t.is(reasons.length, 1)
  t.is(a?.rebalancer?.stats().stopped, reasons[0])
  t.deepEqual(shop.restless, [])
  await shop.close()
})
