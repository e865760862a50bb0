import { SimNetwork, type SimNetworkOptions } from './sim-network.js'
import type { SimHost } from './sim-process.js'
import { createSimRuntime, type SimRuntime } from './sim-runtime.js'
import { Simulator } from './simulator.js'

/** So many dead processes keep their `node`, for tests that look at it afterwards. Each takes megabytes. */
const DEAD_KEPT = 32

/** The arguments of `SimClusterOptions.launch`. */
export interface Launch {
  /** As given to `SimCluster.start`. */
  readonly name: string
  /** Time, randomness and network of this process; hand it on, as option `runtime`. */
  readonly runtime: SimRuntime
  /** 1 at the first start of this name. */
  readonly life: number
}

/** How a simulated cluster is set up. */
export interface SimClusterOptions<Node> {
  /** Everything random follows from it. */
  readonly seed: string | number
  /** Delays, loss and limits of the network. Default: a calm one. @internal */
  readonly network?: SimNetworkOptions
  /** Starts one member on its runtime, for instance `({ name, runtime }) => createCluster({ name, runtime })`. */
  readonly launch: (launch: Launch) => Node | Promise<Node>
}

/** One run of a member's process. */
export class SimMember<Node> {
  /** The same in all runs. */
  readonly name: string
  /** The machine, which outlives it. @internal */
  readonly host: SimHost
  /** The runtime that `launch` got. @internal */
  readonly runtime: SimRuntime
  /** 1 at the first start of this name. @internal */
  readonly life: number
  /** The result of `launch`. Undefined until `launch` has finished, and when 32 other processes have died after this one. */
  node: Node | undefined

  /** For {@link SimCluster}. @internal */
  constructor(name: string, host: SimHost, runtime: SimRuntime, life: number) {
    this.name = name
    this.host = host
    this.runtime = runtime
    this.life = life
  }

  /** The state of its process. A dead process never runs again. */
  get state(): 'running' | 'paused' | 'dead' {
    return this.runtime.process.state
  }
}

/**
 * Several members in one process, on virtual time, from one seed: started, killed, paused, partitioned,
 * and with clocks that disagree. Time moves only in `run` and `runUntil`.
 *
 * @example
 * ```ts
 * import { createCluster } from 'tribeline'
 * import { SimCluster } from 'tribeline/testing'
 *
 * const sim = new SimCluster({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime, secret }) })
 * await sim.started('a', 'b', 'c')
 * sim.partition(['a'], ['b', 'c'])
 * await sim.run(30_000)
 * sim.heal()
 * ```
 */
export class SimCluster<Node> {
  /** The virtual time under it. @internal */
  readonly sim: Simulator
  /** The hosts and links, for faults that this class has no method for. @internal */
  readonly network: SimNetwork
  readonly #launch: SimClusterOptions<Node>['launch']
  readonly #hosts = new Map<string, SimHost>()
  readonly #current = new Map<string, SimMember<Node>>()
  readonly #lives: SimMember<Node>[] = []
  readonly #dead: SimMember<Node>[] = []

  constructor(options: SimClusterOptions<Node>) {
    this.sim = new Simulator({ seed: options.seed })
    this.network = new SimNetwork(this.sim, options.network)
    this.#launch = options.launch
  }

  /** Every run of a process so far, dead ones included, in the order of their starts. @internal */
  get lives(): readonly SimMember<Node>[] {
    return this.#lives
  }

  /** The present process of every name that is not dead. @internal */
  get members(): readonly SimMember<Node>[] {
    return [...this.#current.values()].filter(incarnation => incarnation.state !== 'dead')
  }

  /** The present or last process of a name. @throws {RangeError} when it was never started @internal */
  member(name: string): SimMember<Node> {
    const incarnation = this.#current.get(name)
    if (incarnation === undefined) throw new RangeError(`No member ${name} was started`)
    return incarnation
  }

  /** The result of `launch` for a name's present or last process. @throws {RangeError} if `SimMember.node` is undefined */
  node(name: string): Node {
    const { node, state } = this.member(name)
    if (node === undefined) throw new RangeError(`Member ${name} is ${state === 'dead' ? state : 'still starting'}`)
    return node
  }

  /** The machine of a name; made when first asked for. @internal */
  host(name: string): SimHost {
    let host = this.#hosts.get(name)
    if (host === undefined) this.#hosts.set(name, (host = this.network.addHost(name)))
    return host
  }

  /**
   * Starts a new process for a name. {@link started} waits until it runs. If `launch` rejects, `run` does too.
   *
   * @throws {RangeError} if the name's last process is not dead
   */
  start(name: string): SimMember<Node> {
    const before = this.#current.get(name)
    if (before !== undefined && before.state !== 'dead') throw new RangeError(`Member ${name} is running`)
    const host = this.host(name)
    if (host.dark) this.network.setDark(host, false)
    const runtime = createSimRuntime(this.sim, this.network, host)
    const incarnation = new SimMember<Node>(name, host, runtime, (before?.life ?? 0) + 1)
    this.#current.set(name, incarnation)
    this.#lives.push(incarnation)
    runtime.process.atDeath(() => this.#died(incarnation))
    const launched = this.#launch({ name, runtime, life: incarnation.life })
    if (launched instanceof Promise) {
      launched.then(
        node => void (incarnation.node = node),
        error => {
          if (incarnation.state !== 'dead') this.sim.fail(error)
        },
      )
    } else incarnation.node = launched
    return incarnation
  }

  /** Starts members and runs until all have been launched; rejects when that takes over 60,000 ms of virtual time. */
  async started(...names: readonly string[]): Promise<Node[]> {
    const lives = names.map(name => this.start(name))
    await this.sim.runUntil(() => lives.every(incarnation => incarnation.node !== undefined), {
      within: 60_000,
      what: 'members start',
    })
    return names.map(name => this.node(name))
  }

  /** Ends a process like `kill -9`. With `powerLoss` its machine goes off too, and its peers are not told. */
  crash(name: string, options: { readonly powerLoss?: boolean } = {}): void {
    const incarnation = this.member(name)
    if (options.powerLoss === true) this.network.setDark(incarnation.host, true)
    incarnation.runtime.process.kill()
  }

  /** SIGSTOP: timers and input wait; the system still accepts connections and bytes. */
  pause(name: string): void {
    this.member(name).runtime.process.pause()
  }

  /** SIGCONT: everything that piled up runs at once. */
  resume(name: string): void {
    this.member(name).runtime.process.resume()
  }

  /** Suspends the machine, like closing a laptop. It takes no bytes, and its timers and its monotonic clock stop. @internal */
  suspend(name: string): void {
    const { host, runtime } = this.member(name)
    if (runtime.process.state !== 'running') return
    host.dark = true
    runtime.process.suspend()
  }

  /** Wakes a suspended machine. Bytes that others sent meanwhile arrive `lateMs` later, because TCP repeats them. @internal */
  wake(name: string, lateMs = 0): void {
    const { host, runtime } = this.member(name)
    if (!runtime.process.suspended) return
    host.dark = false
    runtime.process.wake()
    this.sim.schedule(lateMs, 'retransmission', name, () => {
      if (!host.dark) this.network.setDark(host, false)
    })
  }

  /** Cuts both ways between the two sides; names on neither side keep all their links. */
  partition(side: readonly string[], other: readonly string[]): void {
    this.cut(side, other)
    this.cut(other, side)
  }

  /** Cuts one way only. */
  cut(from: readonly string[], to: readonly string[]): void {
    this.network.cut(
      from.map(name => this.host(name)),
      to.map(name => this.host(name)),
    )
  }

  /** A firewall between the two sides forgets their open connections. These go silent; new ones work. @internal */
  forgetConnections(side: readonly string[], other: readonly string[]): void {
    this.network.forgetStreams(
      side.map(name => this.host(name)),
      other.map(name => this.host(name)),
    )
  }

  /** Undoes `cut`. @internal */
  restore(from: readonly string[], to: readonly string[]): void {
    this.network.restore(
      from.map(name => this.host(name)),
      to.map(name => this.host(name)),
    )
  }

  /** Restores every link. */
  heal(): void {
    this.network.heal()
  }

  /** Sets a machine's wall clock off by so much; its monotonic clock does not notice. */
  jumpWallClock(name: string, byMs: number): void {
    this.host(name).wallOffsetMs += byMs
  }

  /** Runs `durationMs` of virtual time. */
  run(durationMs: number): Promise<void> {
    return this.sim.run(durationMs)
  }

  /** Runs until the predicate holds; see `Simulator.runUntil`. */
  runUntil(predicate: () => boolean, options: { readonly within: number; readonly what?: string }): Promise<number> {
    return this.sim.runUntil(predicate, options)
  }

  #died(member: SimMember<Node>): void {
    if (this.#dead.push(member) <= DEAD_KEPT) return
    const oldest = this.#dead.shift()!
    oldest.node = undefined
    if (this.#current.get(oldest.name) === oldest) this.network.retireHost(oldest.host)
  }
}
