import type { Cluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/index.js'
import { tappedNetwork } from '../harness/tapped-network.js'
import type { Library } from './builds.js'
import type { Outcome } from './judge.js'
import { Ledger } from './ledger.js'
import { APPLICATIONS, type Application } from './parts.js'
import type { Scenario } from './scenarios.js'
import { SlowDisk } from './slow-disk.js'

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
/** A busy member is blocked for this long, and then gets these breaks. At first it works off a queue, and later has a job each second. */
const BUSY = { blockMs: 800, breaksMs: [...Array<number>(12).fill(1), ...Array<number>(6).fill(200)] }
/** A throttled volume, and the number of counters that the member keeps on it. */
const SLOW_DISK = { syncMs: 400, names: 8 }
/** For the shape `full`: the heap limit, the keys that exceed it, and those that the victim writes at once in the incident. */
const FULL = {
  cache: { heapMiB: 384, filling: { keys: 12_000, bytes: 2_000 }, burst: { keys: 130, bytes: 100_000 } },
  counters: { heapMiB: 32, filling: { keys: 12_000, bytes: 0 }, burst: { keys: 1_000, bytes: 0 } },
}

interface Server {
  readonly cluster: Cluster
  readonly application: Application
  /** The same part with values of another size. */
  withValuesOf(bytes: number): Application
}

/** One scenario on one build: fill, rest, traffic with the incident, and recovery. */
class Simulation {
  readonly #scenario: Scenario
  readonly #sim: SimCluster<Server>
  readonly #ledger: Ledger
  readonly #names: string[]
  readonly #keys: string[]
  readonly #sessionMs: number
  readonly #full: (typeof FULL)['cache'] | undefined
  readonly #disk: SlowDisk | undefined
  #bytes = 0
  #drainMs: Promise<number> = Promise.resolve(0)

  constructor(library: Library, scenario: Scenario, seed: number) {
    this.#scenario = scenario
    this.#full = this.#has('full') ? FULL[scenario.part === 'keyv' ? 'cache' : 'counters'] : undefined
    this.#names = [...'abcdefgh'].slice(0, scenario.size)
    this.#keys = Array.from({ length: this.#has('many') ? 10 * KEYS : KEYS }, (_, at) => `key-${at}`)
    // Visits wait longer for their announcement if sessions last longer. That matters when a member ends abruptly.
    this.#sessionMs = scenario.part === 'sessions' && ['kill', 'leave'].includes(scenario.incident) ? 480_000 : 60_000
    const heapBytes = (this.#full?.heapMiB ?? 0) * 2 ** 20
    const limits = this.#full && { memoryLimits: { heapBytes, processBytes: heapBytes } }
    const delayMs = this.#has('far') ? 10 : 1
    const cookies = new Map<string, string>()
    const count = (bytes: number): void => void (this.#bytes += bytes)
    this.#sim = new SimCluster<Server>({
      seed,
      // With random delays, one more message would change the timing of all later ones.
      network: { quality: { minDelayMs: delayMs, maxDelayMs: delayMs }, limits: { windowBytes: 2e6, splitting: 0 } },
      launch: async ({ name, runtime }) => {
        const network = tappedNetwork(runtime.network, { written: count, datagram: count })
        const cluster = await library.createCluster({
          name,
          runtime: { ...runtime, ...limits, network },
          ...(name === VICTIM && this.#disk && { persist: this.#disk.folder }),
          sessions: { maxInactiveInterval: this.#sessionMs / 1_000 },
        })
        const sleep = (ms: number): Promise<void> => new Promise(done => runtime.clock.setTimer(ms, done))
        const host = { library, cluster, cookies, sleep, hasPrefixes: this.#has('prefixes') }
        const withValuesOf = (bytes: number): Application =>
          APPLICATIONS[scenario.part]({ ...host, padding: 'x'.repeat(bytes) })
        return { cluster, application: withValuesOf(this.#has('large') ? 100_000 : 100), withValuesOf }
      },
    })
    this.#ledger = new Ledger(this.#sim.sim)
    this.#disk = scenario.incident === 'slow-disk' ? new SlowDisk(this.#sim, VICTIM) : undefined
  }

  close(): void {
    this.#disk?.close()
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
    const drainMs = await this.#finish(this.#drainMs)
    if (visitors.length > 0) await this.#runTo(visitMs + this.#sessionMs - 5_000)
    const logouts = visitors.filter(id => this.#serving().some(({ cluster }) => !cluster.sessions.find(id))).length
    if (this.#scenario.incident === 'none')
      await this.#finish(Promise.all(this.#serving().map(({ cluster }) => this.#ledger.attempt(cluster.leave()))))
    const { failed, failedReads, stale, longestMs, errors } = this.#ledger
    return { failed, failedReads, stale, logouts, bytes, agreeMs, longestMs, drainMs, errorCodes: [...errors] }
  }

  /** Starts the members and writes all keys. Returns the sessions of users who will read one page, and return just in time. */
  async #fill(): Promise<string[]> {
    const servers = await this.#sim.started(...this.#names)
    await this.#sim.run(2_000)
    for (let tenth = 0; this.#full !== undefined && tenth < 10; tenth++) {
      const { keys, bytes } = this.#full.filling
      this.#flood(servers[0]!, `filling-${tenth}`, keys / 10, bytes)
      await this.#sim.run(200)
    }
    for (const [at, key] of this.#keys.entries()) {
      void this.#ledger.change(servers[at % servers.length]!.application, key, false)
      await this.#sim.run(10)
    }
    const length = this.#scenario.part === 'sessions' ? ROUNDS_BEFORE / 2 : 0
    return Array.from({ length }, () => servers[0]!.cluster.sessions.create({ attributes: [['user', 'ann']] }).id)
  }

  /** Writes keys that nobody reads. */
  #flood(server: Server, prefix: string, keys: number, bytes: number): void {
    const application = server.withValuesOf(bytes)
    for (let at = 0; at < keys; at++) application.write(`${prefix}-${at}`.padEnd(60, '.'), 1, 0).catch(() => {})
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
    this.#ledger.sick = application
    if (this.#full !== undefined) {
      this.#flood(sim.node(VICTIM), 'burst', this.#full.burst.keys, this.#full.burst.bytes)
      await sim.run(1)
    }
    if (incident === 'busy') return await this.#beBusy()
    // Like a handler for sockets that the drain closes.
    if (incident === 'drain')
      cluster.signal.addEventListener('abort', () => void this.#ledger.change(application, this.#keys[1]!, false))
    if (incident === 'join') sim.start('new')
    else if (incident === 'kill') sim.crash(VICTIM)
    else if (incident === 'drain' || incident === 'slow-disk') this.#drainMs = this.#drain()
    else if (incident === 'leave') void this.#ledger.attempt(cluster.leave()).then(() => sim.crash(VICTIM))
    else if (incident === 'broken-link') {
      sim.partition(['a'], [VICTIM])
      sim.sim.schedule(30_000, 'heal', 'bench', () => sim.heal())
    } else if (incident !== 'none') sim.pause(VICTIM)
    if (application.ownsKeys && ['kill', 'drain', 'leave', 'slow-disk'].includes(incident))
      for (const [at, key] of this.#keys.entries())
        if (this.#names[at % this.#names.length] === VICTIM) this.#ledger.abandon(key)
    for (let round = 0; round < ROUNDS_AFTER; round++) await this.#round(ROUNDS_BEFORE + round)
    if (incident === 'long-pause') {
      // Large values fill the sockets to the paused member, so that it misses the delete after them.
      for (const at of this.#keys.slice(0, FILLING_KEYS).keys()) void this.#change(at, 0, false)
      await sim.run(3_000)
      void this.#change(this.#names.length * 2, 0, true)
    }
    if (!incident.endsWith('pause')) return
    await this.#runTo(startMs + (incident === 'long-pause' ? 20_000 : 800))
    sim.resume(VICTIM)
  }

  async #beBusy(): Promise<void> {
    const sim = this.#sim
    let round = ROUNDS_BEFORE
    for (const breakMs of BUSY.breaksMs) {
      sim.pause(VICTIM)
      for (let ms = 0; ms < BUSY.blockMs; ms += ROUND_MS) await this.#round(round++)
      sim.resume(VICTIM)
      await sim.run(breakMs)
    }
  }

  /** Resolves to the duration. A timer of the application makes calls until the end. */
  async #drain(): Promise<number> {
    const sim = this.#sim
    const { cluster, application } = sim.node(VICTIM)
    const { clock } = sim.member(VICTIM).runtime
    const startMs = sim.sim.now
    const work = async (): Promise<unknown> => {
      clock.setTimer(ROUND_MS, () => void work().catch(() => {}))
      for (let at = 0; this.#disk !== undefined && at < SLOW_DISK.names; at++)
        cluster.counters(`stored-${at}`).add('job', 1, { windowMs: 60_000 })
      return await application.write('job', 1, 0)
    }
    if (this.#disk !== undefined) this.#disk.syncMs = SLOW_DISK.syncMs
    void work().catch(() => {})
    await this.#ledger.attempt(cluster.drain())
    sim.crash(VICTIM)
    return sim.sim.now - startMs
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
export async function simulate(library: Library, scenario: Scenario, seed: number): Promise<Outcome> {
  const simulation = new Simulation(library, scenario, seed)
  const codes = new Set<string>()
  const listeners = process.listeners('warning')
  process
    .removeAllListeners('warning')
    .on('warning', (warning: Error & { code?: string }) => codes.add(warning.code ?? warning.name))
  try {
    const before = process.cpuUsage()
    const results = await simulation.run()
    const { user, system } = process.cpuUsage(before)
    return { ...results, warnings: codes.size, warningCodes: [...codes], cpuMs: Math.round((user + system) / 1_000) }
  } finally {
    simulation.close()
    process.removeAllListeners('warning')
    for (const listener of listeners) process.on('warning', listener)
  }
}
