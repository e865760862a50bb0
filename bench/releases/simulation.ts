import type { Cluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'
import { tappedNetwork } from '../harness/tapped-network.js'
import type { Library } from './builds.js'
import type { Outcome } from './judge.js'
import { Ledger } from './ledger.js'
import { APPLICATIONS, type Application } from './parts.js'
import type { Scenario } from './scenarios.js'

const KEYS = 20
const ROUND_MS = 100
const ROUNDS_BEFORE = 30
const ROUNDS_AFTER = 6
const BURST_EVERY = 16
const HOT_CALLS = 20
const FILLING_KEYS = 30
const HOT_BURST_CALLS = 100
/** Long enough for idle members to slow their timers down. */
const QUIET_MS = 12_000
/** How long the members get to agree. */
const AGREE_MAX_MS = 60_000
/** Bytes are counted for at least this long after the incident. */
const WATCH_MS = 8_000
/** The member that an incident hits. */
const VICTIM = 'b'

interface Server {
  readonly cluster: Cluster
  readonly application: Application
}

/** One scenario on one build: fill, rest, traffic with the incident, and recovery. */
class Simulation {
  readonly #scenario: Scenario
  readonly #sim: SimCluster<Server>
  readonly #ledger: Ledger
  readonly #names: string[]
  readonly #keys: string[]
  readonly #sessionMs: number
  #bytes = 0

  constructor(library: Library, scenario: Scenario) {
    this.#scenario = scenario
    this.#names = [...'abcdefgh'].slice(0, scenario.size)
    this.#keys = Array.from({ length: this.#has('many') ? 10 * KEYS : KEYS }, (_, at) => `key-${at}`)
    // Visits wait longer for their announcement if sessions last longer. That matters when a member ends abruptly.
    this.#sessionMs = scenario.part === 'sessions' && ['kill', 'leave'].includes(scenario.incident) ? 480_000 : 60_000
    const padding = 'x'.repeat(this.#has('large') ? 100_000 : 100)
    const delayMs = this.#has('far') ? 10 : 1
    const cookies = new Map<string, string>()
    const count = (bytes: number): void => void (this.#bytes += bytes)
    this.#sim = new SimCluster<Server>({
      seed: 1,
      // With random delays, one more message would change the timing of all later ones.
      network: { quality: { minDelayMs: delayMs, maxDelayMs: delayMs }, limits: { windowBytes: 2e6, splitting: 0 } },
      launch: async ({ name, runtime }) => {
        const cluster = await library.createCluster({
          name,
          runtime: { ...runtime, network: tappedNetwork(runtime.network, { written: count, datagram: count }) },
          sessions: { maxInactiveInterval: this.#sessionMs / 1_000 },
        })
        const sleep = (ms: number): Promise<void> => new Promise(done => runtime.clock.setTimer(ms, done))
        return { cluster, application: APPLICATIONS[scenario.part]({ library, cluster, padding, cookies, sleep }) }
      },
    })
    this.#ledger = new Ledger(this.#sim.sim)
  }

  async run(): Promise<Omit<Outcome, 'warnings' | 'warningCodes' | 'cpuMs'>> {
    const sim = this.#sim
    const visitors = await this.#fill()
    await sim.run(Math.max(QUIET_MS, this.#sessionMs / 5))
    this.#bytes = 0
    const visitMs = sim.sim.now
    for (let round = 0; round < ROUNDS_BEFORE; round++) {
      const visitor = visitors[round]
      if (visitor !== undefined) sim.node(VICTIM).cluster.sessions.find(visitor)?.touch()
      await this.#round(round)
    }
    await this.#incident()
    const endMs = sim.sim.now + WATCH_MS
    this.#readAll()
    const agreeMs = await this.#untilAllAgree()
    if (this.#scenario.incident === 'short-pause') await this.#blockRequests()
    await this.#runTo(endMs)
    this.#readAll()
    await sim.run(1_000)
    const bytes = this.#bytes
    if (visitors.length > 0) await this.#runTo(visitMs + this.#sessionMs - 5_000)
    const logouts = visitors.filter(id => this.#serving().some(({ cluster }) => !cluster.sessions.find(id))).length
    if (this.#scenario.incident === 'none')
      await this.#finish(Promise.all(this.#serving().map(({ cluster }) => this.#ledger.attempt(cluster.leave()))))
    const { failed, failedReads, stale, errors } = this.#ledger
    return { failed, failedReads, stale, logouts, bytes, agreeMs, errorCodes: [...errors] }
  }

  /** Starts the members and writes all keys. Returns the sessions of users who will read one page, and return just in time. */
  async #fill(): Promise<string[]> {
    const servers = await this.#sim.started(...this.#names)
    await this.#sim.run(2_000)
    for (const [at, key] of this.#keys.entries()) {
      void this.#ledger.change(servers[at % servers.length]!.application, key, false)
      await this.#sim.run(10)
    }
    const length = this.#scenario.part === 'sessions' ? ROUNDS_BEFORE / 2 : 0
    return Array.from({ length }, () => servers[0]!.cluster.sessions.create({ attributes: [['user', 'ann']] }).id)
  }

  /** Members take turns to change keys, and each reads one. A burst changes all keys. */
  async #round(round: number): Promise<void> {
    const keys = this.#keys
    if (this.#has('hot') && this.#has('burst'))
      for (let call = 0; call < HOT_BURST_CALLS; call++) void this.#change(0, round, false)
    else if (this.#has('hot')) void this.#change(0, round, round % 4 === 0, HOT_CALLS)
    else if (!this.#has('burst')) void this.#change((round * 7) % keys.length, round, round % 4 === 0)
    else if (round % BURST_EVERY === 0)
      for (const at of keys.keys())
        void this.#change(at, round / BURST_EVERY, round > 0 && at % 2 === (round / BURST_EVERY) % 2)
    for (const [at, { application }] of this.#serving().entries())
      void this.#ledger.read(application, keys[(round + at) % keys.length]!)
    await this.#sim.run(ROUND_MS)
  }

  async #change(at: number, turn: number, removes: boolean, times = 1): Promise<void> {
    const serving = this.#serving()
    const owner = this.#sim.node(this.#names[at % this.#names.length]!)
    const server = owner.application.ownsKeys ? owner : serving[turn % serving.length]!
    for (let call = 0; call < times && this.#serving().includes(server); call++)
      await this.#ledger.change(server.application, this.#keys[at]!, removes)
    if (this.#serving().includes(server)) await this.#ledger.read(server.application, this.#keys[at]!)
  }

  /** Returns when the traffic has ended and no member is paused. A link is then still broken. */
  async #incident(): Promise<void> {
    const sim = this.#sim
    const { incident } = this.#scenario
    const { cluster, application } = sim.node(VICTIM)
    const startMs = sim.sim.now
    // Like a handler for sockets that the drain closes.
    if (incident === 'drain')
      cluster.signal.addEventListener('abort', () => void this.#ledger.change(application, this.#keys[1]!, false))
    if (incident === 'join') sim.start('new')
    else if (incident === 'kill') sim.crash(VICTIM)
    else if (incident === 'drain' || incident === 'leave')
      void this.#ledger.attempt<unknown>(cluster[incident]()).then(() => sim.crash(VICTIM))
    else if (incident === 'broken-link') {
      sim.partition(['a'], [VICTIM])
      sim.sim.schedule(30_000, 'heal', 'bench', () => sim.heal())
    } else if (incident !== 'none') sim.pause(VICTIM)
    if (application.ownsKeys && ['kill', 'drain', 'leave'].includes(incident))
      for (const [at, key] of this.#keys.entries())
        if (this.#names[at % this.#names.length] === VICTIM) this.#ledger.abandon(key)
    for (let round = 0; round < ROUNDS_AFTER; round++) await this.#round(ROUNDS_BEFORE + round)
    if (incident === 'long-pause') {
      // Large values fill the sockets to the paused member, so that it misses the delete after them.
      for (const at of this.#keys.slice(0, FILLING_KEYS).keys()) void this.#change(at, 0, false)
      await sim.run(3_000)
      void this.#change(this.#names.length * 2, 0, true)
    }
    if (sim.member(VICTIM).state !== 'paused') return
    await this.#runTo(startMs + (incident === 'long-pause' ? 20_000 : 800))
    sim.resume(VICTIM)
  }

  /** Repeats the short pause inside a request, beside a parallel write, at different phases of the member's timers. */
  async #blockRequests(): Promise<void> {
    const sim = this.#sim
    const { application } = sim.node(VICTIM)
    if (application.begin === undefined) return
    const key = this.#keys[0]!
    this.#ledger.abandon(key)
    for (let turn = 0; turn < 10; turn++) {
      await sim.run(3_250)
      const end = await this.#finish(application.begin(key))
      sim.pause(VICTIM)
      void this.#change(0, 0, false)
      await sim.run(800)
      sim.resume(VICTIM)
      void this.#ledger.attempt(end())
    }
  }

  /** Its reads are not counted, because their number depends on the result. */
  async #untilAllAgree(): Promise<number> {
    const { sim } = this.#sim
    const startMs = sim.now
    const agreeOn = async (key: string): Promise<boolean> => {
      const found = await Promise.all(this.#serving().map(({ application }) => application.read(key)))
      return new Set(found.filter(value => value !== undefined)).size <= 1
    }
    await sim.runUntil(() => this.#sim.members.every(({ node }) => node !== undefined), { within: AGREE_MAX_MS })
    while (sim.now - startMs < AGREE_MAX_MS) {
      const answers = await this.#finish(Promise.all(this.#keys.map(key => agreeOn(key).catch(() => false))))
      if (answers.every(Boolean)) break
      await sim.run(Math.max(ROUND_MS, Math.round((sim.now - startMs) / 5)))
    }
    return sim.now - startMs
  }

  #readAll(): void {
    for (const { application } of this.#serving())
      for (const key of this.#keys) void this.#ledger.read(application, key)
  }

  /** The members that a load balancer would send requests to. */
  #serving(): Server[] {
    return this.#sim.members.flatMap(({ state, node }) =>
      state === 'running' && node?.cluster.state === 'ready' ? [node] : [],
    )
  }

  #has(shape: Scenario['shapes'][number]): boolean {
    return this.#scenario.shapes.includes(shape)
  }

  #runTo(atMs: number): Promise<void> {
    return this.#sim.run(Math.max(0, atMs - this.#sim.sim.now))
  }

  async #finish<T>(call: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([call]).then(() => (isSettled = true))
    await this.#sim.runUntil(() => isSettled, { within: 120_000, what: 'a call ends' })
    return await call
  }
}

/** Runs a scenario on a build. It takes over the warnings of the process, so only one may run at a time. */
export async function simulate(library: Library, scenario: Scenario): Promise<Outcome> {
  const codes = new Set<string>()
  const listeners = process.listeners('warning')
  process
    .removeAllListeners('warning')
    .on('warning', (warning: Error & { code?: string }) => codes.add(warning.code ?? warning.name))
  try {
    const before = process.cpuUsage()
    const results = await new Simulation(library, scenario).run()
    const { user, system } = process.cpuUsage(before)
    return { ...results, warnings: codes.size, warningCodes: [...codes], cpuMs: Math.round((user + system) / 1_000) }
  } finally {
    process.removeAllListeners('warning')
    for (const listener of listeners) process.on('warning', listener)
  }
}
