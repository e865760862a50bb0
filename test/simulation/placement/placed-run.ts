import type { PlacementRules } from '../../../lib/storage/placement/rules.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'
import { membershipOf } from '../ring-seeds.js'
import { PlacedChecks } from './placed-checks.js'
import { PlacedClients } from './placed-clients.js'
import { type PlacedMember, placedMember } from './placed-member.js'
import { PARTITIONS, PlacedHistory, type PlacedStage } from './placed-stage.js'

/** How long clients and faults go on. */
const ACTIVE_MS = 120_000
/** After this time without clients and faults, everything must be in its place, and unused sessions gone. */
const QUIET_MS = 60_000
const LOOK_MS = 250

/** What went wrong in a run, and when. */
export interface Fault {
  readonly what: string
  readonly atMs: number
}

/** Runs members with deaths, planned leaves and cuts, and clients that use them. Returns what went wrong. */
export async function runPlaced(seed: number, rules: Partial<PlacementRules> = {}): Promise<readonly Fault[]> {
  const run = new PlacedRun(seed, rules)
  try {
    return await run.result()
  } catch (error) {
    return [{ what: String((error as Error).stack ?? error), atMs: run.now }]
  }
}

class PlacedRun implements PlacedStage {
  readonly random: SimRandom
  readonly backupCopies: number
  readonly #group: SimCluster<PlacedMember>
  readonly #names: readonly string[]
  readonly #holders: ReadonlySet<string>
  readonly #faults: Fault[] = []
  readonly #checks: PlacedChecks
  readonly #clients: PlacedClients
  #isCut = false
  #disturbedAtMs = 0
  /** Holders that died since everything was last in its place. */
  #crashed = 0
  #isOver = false

  constructor(seed: number, rules: Partial<PlacementRules>) {
    this.#group = new SimCluster<PlacedMember>({
      seed,
      launch: launch =>
        placedMember(launch, {
          rules,
          membership: membershipOf(seed),
          partitions: PARTITIONS,
          backupCopies: this.backupCopies,
          weight: name => (this.#holders.has(name) ? 1 : 0),
          closed: (member, partition) => this.#checkClosing(member, partition),
        }),
    })
    const random = this.#group.sim.random.fork('placement')
    this.random = random
    this.backupCopies = random.chance(0.75) ? 1 : 2
    this.#names = ['a', 'b', 'c', 'd', 'e', 'f'].slice(0, random.between(this.backupCopies + 2, 6))
    // Session servers, and web servers that hold nothing.
    const isCentral = random.chance(0.25)
    this.#holders = new Set(isCentral ? this.#names.slice(0, this.backupCopies + 2) : this.#names)
    this.#group.network.setQuality({ minDelayMs: 1, maxDelayMs: random.pick([5, 20, 100]) })
    const history = new PlacedHistory()
    this.#checks = new PlacedChecks(this, history)
    this.#clients = new PlacedClients(this, history, this.#checks, ACTIVE_MS)
  }

  get now(): number {
    return this.#group.sim.now
  }

  get up(): PlacedMember[] {
    return this.#group.members.flatMap(({ node, state }) => (node === undefined || state !== 'running' ? [] : [node]))
  }

  get disturbedAtMs(): number {
    return this.#isCut ? this.now : this.#disturbedAtMs
  }

  after(ms: number, run: () => void): void {
    this.#group.sim.schedule(ms, 'placement', '', run)
  }

  /** Of each kind, the first one is enough. */
  fail(what: string): void {
    if (!this.#faults.some(fault => fault.what === what)) this.#faults.push({ what, atMs: this.now })
  }

  async result(): Promise<readonly Fault[]> {
    for (const name of this.#names) {
      const delayMs = this.random.chance(0.7) ? this.random.between(0, 300) : this.random.between(0, 20_000)
      this.after(delayMs, () => this.#start(name))
    }
    this.#look()
    this.after(15_000, () => this.#trouble())
    this.#clients.start()
    await this.#group.run(ACTIVE_MS)
    this.#heal()
    for (const name of this.#names) this.after(500, () => this.#start(name))
    await this.#settle()
    this.#isOver = true
    return this.#faults
  }

  #look(): void {
    this.after(LOOK_MS, () => {
      if (this.#isOver) return
      if (this.#checks.look()) this.#crashed = 0
      this.#look()
    })
  }

  /** Runs until nothing differs any more, and reports what still does after the time for that. */
  async #settle(): Promise<void> {
    for (;;) {
      await this.#group.run(1_000)
      const problem = this.#checks.problem()
      const differences = [...this.#checks.differences()]
      const isWaiting = problem !== undefined || !this.#checks.isCalm || this.#checks.hasExpiring
      if (!isWaiting && differences.length === 0) return
      if (this.now < ACTIVE_MS + QUIET_MS) continue
      if (problem !== undefined) this.fail(`not in its place: ${problem}`)
      for (const { what } of differences) this.fail(what)
      return
    }
  }

  #start(name: string): void {
    if (this.#group.members.some(member => member.name === name)) return
    this.#disturbedAtMs = this.now
    this.#group.start(name)
  }

  #heal(): void {
    this.#isCut = false
    this.#group.heal()
    this.#disturbedAtMs = this.now
  }

  /** At most k holders die between two moments at which everything is in its place. */
  #trouble(): void {
    const { random } = this
    if (this.now >= ACTIVE_MS) return
    this.after(random.between(500, 14_000), () => this.#trouble())
    const what = random.fraction()
    const up = this.up.filter(({ isLeaving }) => !isLeaving)
    const holders = up.filter(({ name }) => this.#holders.has(name))
    if (what < 0.35 && up.length > 0) {
      const { name } = random.pick(up)
      if (this.#holders.has(name) && this.#crashed++ >= this.backupCopies) return
      this.#disturbedAtMs = this.now
      this.#group.crash(name, { powerLoss: random.chance(0.3) })
      this.#checks.lost()
      this.after(random.between(300, random.chance(0.5) ? 3_000 : 20_000), () => this.#start(name))
    } else if (what < 0.65) {
      if (holders.length >= 2 + this.backupCopies) this.#leave(random.pick(holders))
    } else if (what < 0.9) {
      const side = this.#names.filter(() => random.chance(0.5))
      const other = this.#names.filter(name => !side.includes(name))
      if (side.length === 0 || other.length === 0) return
      this.#disturbedAtMs = this.now
      this.#isCut = true
      this.#group.partition(side, other)
      this.after(random.between(500, random.chance(0.5) ? 8_000 : 40_000), () => this.#heal())
    } else this.#heal()
  }

  #leave(member: PlacedMember): void {
    const life = this.#group.member(member.name)
    this.#disturbedAtMs = this.now
    void member.leave().then(() => {
      if (life.state === 'dead') return
      this.#group.crash(member.name)
      this.after(this.random.between(100, 4_000), () => this.#start(member.name))
    })
  }

  #checkClosing({ channel, isLeaving }: PlacedMember, partition: number): void {
    // A member that has only just started may not be known yet.
    const known = new Set([channel.local, ...channel.members].map(({ name }) => name))
    const able = this.up.filter(({ name }) => this.#holders.has(name) && known.has(name)).length
    const wanted = Math.min(1 + this.backupCopies, able - (isLeaving ? 1 : 0)) - this.#crashed
    if (this.#checks.complete(partition).length < wanted) this.fail('too few copies')
    this.#checks.lost()
  }
}
