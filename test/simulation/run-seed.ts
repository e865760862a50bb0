import { frames } from '../../lib/channel/wire/frame-space.js'
import type { RecordKey } from '../../lib/replication/model/record-key.js'
import type { ReplicationRules } from '../../lib/replication/model/test-rules.js'
import { type Launch, SimCluster } from '../../lib/testing/sim-cluster.js'
import { channelStack } from './channel-stack.js'
import { ackedLoss } from './checkers/acked-loss.js'
import { atomicDelta } from './checkers/atomic-delta.js'
import { bounded } from './checkers/bounded.js'
import { causality } from './checkers/causality.js'
import { convergence, disagreement } from './checkers/convergence.js'
import { expiryHappens } from './checkers/expiry-happens.js'
import { expiryInUse } from './checkers/expiry-in-use.js'
import { expiryIsFinal } from './checkers/expiry-is-final.js'
import { honestEvidence } from './checkers/honest-evidence.js'
import { membership, wrongView } from './checkers/membership.js'
import { monotonicReads } from './checkers/monotonic-reads.js'
import { resurrection } from './checkers/resurrection.js'
import { vanish } from './checkers/vanish.js'
import { Faults } from './faults.js'
import { markCounters } from './marks.js'
import { drawPace, drawStreamLimits, type Pace, type PaceName } from './pace.js'
import { replicaStack } from './replica-stack.js'
import { membershipOf } from './ring-seeds.js'
import { SecretRotation, startStranger } from './secret-rotation.js'
import type { NodeSetup, NodeStack, SimNode, StackName } from './sim-node.js'
import { Workload } from './workload.js'
import { type Checker, Violation, World } from './world.js'

/** The result of one seed. */
export interface SeedResult {
  readonly seed: number
  readonly virtualMs: number
  readonly events: number
  readonly trace: string
  readonly lives: number
  readonly healMs: number
  /** The options that the seed drew. */
  readonly settings: string
  readonly faults: ReadonlyMap<string, number>
  readonly operations: ReadonlyMap<string, number>
  readonly marks: ReadonlyMap<string, number>
  readonly expired: number
  readonly ackedChecked: number
  readonly violation: { readonly invariant: string; readonly detail: string } | undefined
}

// With small chunks, frame memory is reused all the time. So a frame that is sent after its memory was freed shows.
frames.chunkBytes = 4_096

/**
 * After the last repair all copies are equal within this time. Most take less than a second. But a donor waits 5,000 ms for a
 * receiver that has given up before it serves the next one, and two can give up in turn.
 */
const EQUAL_WITHIN_MS = 15_000
/** Longest maxInactive of the workload, slack, the wait of every rank, and rounds that are repeated. */
const IDLE_LIMIT_MS = 60_000

/** Runs one seed to its end or its first violation. `broken`: replication rules switched off. `pace`: drawn if left out. */
export async function runSeed(
  seed: number,
  stack: StackName,
  broken: Partial<ReplicationRules> = {},
  pace?: PaceName,
): Promise<SeedResult> {
  const run = new SeedRun(seed, stack, broken, pace)
  return run.result()
}

/** Invariant 14: after all faults, each member can still write, and its writes reach all others. */
function lost(written: readonly RecordKey[], { live }: World): string | undefined {
  for (const key of written) {
    for (const { name, replica } of live) if (!replica.has(key)) return `${name} lacks ${key}, written at the end`
  }
  return undefined
}

class SeedRun {
  readonly #seed: number
  readonly #world: World
  readonly #checkers: readonly Checker[]
  readonly #faults: Faults
  readonly #names: readonly string[]
  readonly #faultsMs: number
  readonly #pace: Pace
  readonly #settings: string
  #healMs = 0
  /** A process ignores a jump of its clock, but one that starts after the jump takes it for the time. */
  #hasOffset = false

  constructor(seed: number, stack: StackName, broken: Partial<ReplicationRules>, wanted: PaceName | undefined) {
    this.#seed = seed
    const limits = drawStreamLimits(seed)
    const cluster: SimCluster<SimNode> = new SimCluster<SimNode>({
      seed,
      network: { limits },
      launch: launch => this.#launch(launch, setup),
    })
    const world = new World(cluster)
    const random = cluster.sim.random.fork('run')
    this.#world = world
    this.#names = ['a', 'b', 'c', 'd', 'e'].slice(0, random.between(3, 5))
    const pace = drawPace(random, wanted)
    this.#pace = pace
    this.#faultsMs = random.between(...pace.faultsMs)
    const replica = { ...pace.replica, rules: broken }
    world.retires = replica.retireOriginAfterMs! < 10_000 && replica.forgetMemberAfterMs! > 10_000
    this.#settings = JSON.stringify({ pace: pace.name, members: this.#names.length, ...limits, ...replica })
    this.#checkers = [
      convergence(),
      ackedLoss(),
      resurrection(),
      vanish(),
      atomicDelta(),
      causality(),
      honestEvidence(),
      monotonicReads(),
      expiryInUse(pace),
      expiryHappens(),
      expiryIsFinal(pace, this.#names.length, () => this.#knowsTime),
      membership(),
      bounded(replica),
    ]
    this.#faults = new Faults(world, cluster.sim.random.fork('faults'), this.#names, pace, stack)
    world.suspends = this.#faults.kinds.has('suspension')
    const setup: NodeSetup = {
      replica,
      pace,
      now: () => cluster.sim.now,
      messages: this.#faults.messages,
      random: cluster.sim.random.fork('messages'),
      mark: (name, times) => cluster.sim.mark(name, times),
      changed: (node, change) => {
        const { kind, reason, cause, key } = change
        const isIssued = kind === 'removed' && reason === 'expired' && cause === 'local'
        if (isIssued) world.expires(key, node)
        for (const checker of this.#checkers) checker.changed?.(node, change, world)
      },
    }
    const ground = { sim: cluster.sim, network: cluster.network, nodes: new Map() }
    const secrets = cluster.sim.random.fork('secrets')
    this.#isSecured = stack === 'channel' && secrets.chance(0.5)
    this.#stack =
      stack === 'replica'
        ? replicaStack(ground)
        : channelStack(this.#isSecured ? new SecretRotation(secrets) : undefined, membershipOf(cluster.sim.seed))
  }

  readonly #stack: NodeStack
  readonly #isSecured: boolean

  /** Some systems tell for how long the machine was suspended. Elsewhere a member learns that from its peers. */
  get #hasUptime(): boolean {
    return this.#seed % 2 === 0
  }

  get #knowsTime(): boolean {
    const { injected } = this.#faults
    return !this.#hasOffset && !injected.has('clock offset') && (this.#hasUptime || !injected.has('suspension'))
  }

  #launch(launch: Launch, setup: NodeSetup): SimNode | Promise<SimNode> {
    this.#hasOffset ||= this.#world.cluster.host(launch.name).wallOffsetMs !== 0
    if (this.#hasUptime) Object.assign(launch.runtime.clock, { uptime: setup.now })
    const launched = this.#stack(launch, setup)
    if (launched instanceof Promise) {
      return launched.then(node => {
        this.#world.nodes.push(node)
        return node
      })
    }
    this.#world.nodes.push(launched)
    return launched
  }

  async result(): Promise<SeedResult> {
    let violation: SeedResult['violation']
    try {
      await this.#run()
    } catch (error) {
      const invariant = error instanceof Violation ? error.invariant : 'error'
      violation = { invariant, detail: error instanceof Violation ? error.message : String((error as Error).stack) }
    }
    const world = this.#world
    const { sim } = world.cluster
    markCounters(world)
    return {
      seed: this.#seed,
      virtualMs: sim.now,
      events: sim.events,
      trace: sim.trace,
      lives: world.nodes.length,
      healMs: this.#healMs,
      settings: this.#settings,
      faults: this.#faults.injected,
      operations: world.operations,
      marks: sim.marks,
      expired: world.expired.size,
      ackedChecked: world.acked.length,
      violation,
    }
  }

  async #run(): Promise<void> {
    const world = this.#world
    const { cluster } = world
    const { sim } = cluster
    for (const name of this.#names) cluster.start(name)
    const stranger = this.#isSecured ? await startStranger(cluster) : undefined
    await sim.runUntil(() => world.live.length === this.#names.length && world.live.every(node => node.replica.ready), {
      within: 30_000,
      what: 'everybody is ready',
    })
    const workload = new Workload(world, sim.random.fork('workload'), this.#checkers, this.#pace)
    this.#sample()
    await sim.run(1_000)
    this.#faults.start()
    await sim.run(this.#faultsMs)
    this.#faults.stop()
    const repairedAtMs = sim.now
    await sim.run(sim.random.between(0, 2_000))
    workload.stop()
    this.#healMs = await this.#agreed(() => wrongView(world) ?? disagreement(world), '1 convergence', repairedAtMs)
    for (const checker of this.#checkers) checker.quiet?.(world)
    await this.#agreed(() => this.#notIdle(), '10 expiry happens')
    await this.#agreed(() => disagreement(world), '1 convergence')
    for (const checker of this.#checkers) checker.quiet?.(world)
    if (stranger !== undefined && stranger.members.length > 0)
      throw new Violation('15 secrecy', 'a stranger found members')
    const written = world.live.map(({ replica }) => replica.create(new Map()).key)
    await this.#agreed(() => lost(written, world), '14 writable')
  }

  /** Waits until there is no problem any more. `sinceMs`: when the time that is allowed for it began. */
  async #agreed(problem: () => string | undefined, invariant: string, sinceMs?: number): Promise<number> {
    const { sim } = this.#world.cluster
    const startMs = sim.now
    const limitMs = invariant.startsWith('10') ? IDLE_LIMIT_MS : EQUAL_WITHIN_MS
    for (;;) {
      const found = problem()
      if (found === undefined) return sim.now - startMs
      const tookMs = sim.now - (sinceMs ?? startMs)
      if (tookMs > limitMs) throw new Violation(invariant, `${found} after ${tookMs} ms without faults`)
      await sim.run(250)
    }
  }

  #notIdle(): string | undefined {
    try {
      for (const checker of this.#checkers) checker.idle?.(this.#world)
      return undefined
    } catch (error) {
      if (error instanceof Violation && /^(10|13) /.test(error.invariant)) return error.message
      throw error
    }
  }

  #sample(): void {
    this.#world.cluster.sim.schedule(this.#pace.sampleMs, 'sample', '', () => {
      const { live, now, absences, closings } = this.#world
      absences.observe(live, now, this.#pace.replica.forgetMemberAfterMs!)
      closings.observe(live, now)
      for (const checker of this.#checkers) checker.sample?.(this.#world)
      this.#sample()
    })
  }
}
