import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { audit } from '../../examples/demo/audit.js'
import type { Fleet } from '../../examples/demo/fleet.js'
import { Load } from '../../examples/demo/load.js'
import { LOAD } from '../helpers/demo-clients.js'
import { until } from '../helpers/loopback-cluster.js'
import { type Front, startRepeating } from './front.js'

/** Far more than it takes on a busy machine. */
const WITHIN_MS = 120_000
const WATCH_MS = 2_000

/** What the clients saw, and how long each step took in milliseconds. */
export interface PlacementOutcome {
  readonly balancer: string
  readonly requests: number
  readonly steps: Readonly<Record<string, number>>
  readonly reasons: Readonly<Record<string, number>>
  /** All of these must be 0. */
  readonly counts: Readonly<Record<string, number>>
}

/** A group in which each session lies on two members, or on two session servers, under load. */
export class PlacedGroup {
  readonly #fleet: Fleet
  readonly #load: Load
  readonly #front: Front
  readonly #steps: Record<string, number> = {}
  #undelivered = 0
  /** Errors while no server could answer. */
  #expectedErrors = 0

  private constructor(fleet: Fleet, load: Load, front: Front) {
    this.#fleet = fleet
    this.#load = load
    this.#front = front
    fleet.on('drained', (_name, report) => {
      this.#undelivered += report.undelivered + report.connectionsCut
    })
  }

  /** Starts all members, HAProxy and the clients, runs `story`, and compares what the clients know with what the members show. */
  static async run(
    fleet: Fleet,
    sessions: number,
    isSticky: boolean,
    story: (group: PlacedGroup) => Promise<void>,
  ): Promise<PlacementOutcome> {
    for (const { name } of fleet.nodes) await fleet.start(name)
    const front = await startRepeating(fleet, isSticky)
    const load = new Load(front.port, sessions, LOAD)
    try {
      load.start()
      await load.allStarted()
      const group = new PlacedGroup(fleet, load, front)
      await story(group)
      await load.stop()
      return await group.#outcome()
    } finally {
      await load.stop()
      await front.stop()
    }
  }

  /** Kills the members one after the other, each as soon as all sessions have all their copies again. */
  async killEach(names: readonly string[]): Promise<void> {
    await this.#step('kill each', async () => {
      for (const name of names) {
        await this.#kill(name)
        await until(() => this.#isWhole, WITHIN_MS)
      }
    })
  }

  /** Starts members that do not run, all at once. */
  async start(names: readonly string[]): Promise<void> {
    await this.#step('start', () => Promise.all(names.map(name => this.#fleet.start(name))))
  }

  /** Restarts the members one after the other, as planned. */
  async restartEach(names: readonly string[]): Promise<void> {
    await this.#step('restart each', async () => {
      for (const name of names) {
        await this.#drain(name)
        await this.#fleet.start(name)
      }
    })
  }

  /** Stops the members one after the other, as planned. */
  async drainEach(names: readonly string[]): Promise<void> {
    await this.#step('drain each', async () => {
      for (const name of names) await this.#drain(name)
    })
  }

  /**
   * Kills each session server, and starts it again. The next one is killed as soon as the last one says that it is ready: if
   * it said so too early, sessions are lost.
   */
  async killAndStartEach(names: readonly string[]): Promise<void> {
    const { figures } = this.#load
    this.#load.resetLongest()
    await delay(WATCH_MS)
    this.#steps['longest answer before'] = figures.longestDirectMs
    for (const name of names) {
      this.#load.resetLongest()
      await this.#kill(name)
      await delay(WATCH_MS)
      this.#steps[`longest answer after the death of ${name}`] = figures.longestDirectMs
      await this.#step(`start ${name}`, () => this.#fleet.start(name))
    }
  }

  /** Kills all of these members at once, and starts them again. Until then, clients get errors. */
  async replaceAll(names: readonly string[]): Promise<void> {
    await this.#step('replace all', async () => {
      const before = this.#load.figures.clientErrors
      await Promise.all(names.map(name => this.#kill(name)))
      await Promise.all(names.map(name => this.#fleet.start(name)))
      const { requests, clientErrors } = this.#load.figures
      const answered = requests - clientErrors
      const { clients } = this.#load
      await until(
        () => this.#load.figures.requests - this.#load.figures.clientErrors > answered + clients.length,
        WITHIN_MS,
      )
      this.#expectedErrors += this.#load.figures.clientErrors - before
    })
  }

  /** Whether each running member sees exactly the other ones, and knows of no session that lacks a copy. */
  get #isWhole(): boolean {
    const { up } = this.#fleet
    return up.every(name => {
      const { members, placement } = this.#fleet.node(name).status ?? {}
      return members?.length === up.length - 1 && placement?.incomplete === 0
    })
  }

  async #kill(name: string): Promise<void> {
    const { child } = this.#fleet.node(name)
    if (child === undefined) throw new Error(`${name} does not run`)
    const exit = once(child, 'exit')
    this.#fleet.kill(name)
    await exit
  }

  async #drain(name: string): Promise<void> {
    this.#fleet.drain(name, this.#front.graceMs)
    await this.#fleet.leave(name)
  }

  async #step(name: string, work: () => Promise<unknown>): Promise<void> {
    const startedAt = Date.now()
    await work()
    this.#steps[name] = Date.now() - startedAt
    console.error(`${name}: ${Date.now() - startedAt} ms, ${this.#load.figures.clientErrors} errors so far`)
  }

  async #outcome(): Promise<PlacementOutcome> {
    const { figures, clients, reasons } = this.#load
    const checked = await audit(
      this.#fleet.up.map(name => this.#fleet.node(name)),
      clients,
    )
    return {
      balancer: this.#front.name,
      requests: figures.requests,
      steps: this.#steps,
      reasons: Object.fromEntries(reasons),
      counts: {
        errors: figures.clientErrors - this.#expectedErrors,
        staleReads: figures.staleReads,
        lostSessions: figures.lostSessions + checked.lostSessions,
        lostWrites: figures.lostWrites + checked.lostWrites,
        unequalAnswers: checked.unequal,
        undelivered: this.#undelivered,
      },
    }
  }
}
