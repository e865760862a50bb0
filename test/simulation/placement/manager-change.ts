import { type Cluster, createCluster, type Session } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'
import { settled } from '../counters.js'
import { membershipOf } from '../ring-seeds.js'

const CLIENTS = 8
/** Longer than any request takes. */
const LOST_AFTER_MS = 8_000
const GRACE_MS = 4_000
const READY_WITHIN_MS = 120_000
/** Sessions expire during a run unless their uses are known everywhere. */
const MAX_INACTIVE_SECONDS = 40

type Manager = 'delta' | 'backup'

/** A session as its client remembers it. */
interface Visit {
  readonly id: string
  readonly principal: string | undefined
  /** Names of the acknowledged writes. */
  readonly writes: readonly string[]
}

/** One browser. Like our own middleware, it names the last writes that it knows of. */
interface Client {
  /** Half of them never log out, so that their sessions live through all restarts. */
  readonly logsOut: boolean
  session?: Visit | undefined
  seen: readonly string[]
  /** The id of a session that it has ended. It comes back a few times with it. */
  ended?: string | undefined
}

/** What went wrong, and when. */
export interface Fault {
  readonly what: string
  readonly atMs: number
}

/**
 * Clients use their sessions all the time, while the members are restarted one after the other with the other manager, and
 * some are killed. Returns what went wrong.
 */
export async function runManagerChange(seed: number, managers: readonly Manager[]): Promise<readonly Fault[]> {
  const run = new ManagerChange(seed, managers[0] ?? 'delta')
  try {
    return await run.result(managers.slice(1))
  } catch (error) {
    return [{ what: String((error as Error).stack ?? error), atMs: run.now }]
  }
}

class ManagerChange {
  readonly #group: SimCluster<Cluster>
  readonly #random: SimRandom
  readonly #names: readonly string[]
  readonly #managers: Map<string, Manager>
  readonly #faults: Fault[] = []
  readonly #clients: readonly Client[] = Array.from({ length: CLIENTS }, (_, index) => ({
    logsOut: index % 2 === 0,
    seen: [],
  }))
  readonly #ended = new Set<string>()
  #isOver = false
  #named = 0

  constructor(seed: number, manager: Manager) {
    this.#group = new SimCluster<Cluster>({
      seed,
      launch: ({ name, runtime }) => {
        const placed = { manager: 'backup', partitions: 8, location: name } as const
        const sessions = this.#managers.get(name) === 'backup' ? placed : {}
        return createCluster({
          name,
          runtime,
          membership: membershipOf(seed),
          sessions: { ...sessions, maxInactiveInterval: MAX_INACTIVE_SECONDS },
        })
      },
    })
    this.#random = this.#group.sim.random.fork('managers')
    this.#names = ['a', 'b', 'c', 'd'].slice(0, this.#random.between(3, 4))
    this.#managers = new Map(this.#names.map(name => [name, manager]))
    this.#group.network.setQuality({ minDelayMs: 1, maxDelayMs: this.#random.pick([5, 20, 100]) })
  }

  get now(): number {
    return this.#group.sim.now
  }

  async result(managers: readonly Manager[]): Promise<readonly Fault[]> {
    for (const name of this.#names) this.#group.start(name)
    await this.#ready()
    for (const client of this.#clients) this.#later(client)
    for (const manager of managers) await this.#change(manager)
    this.#isOver = true
    await this.#group.run(LOST_AFTER_MS)
    await this.#checkEnd()
    for (const { name } of this.#group.members) this.#group.crash(name)
    return this.#faults
  }

  get #serving(): Cluster[] {
    return this.#group.members.flatMap(({ node, state }) =>
      node?.state === 'ready' && state === 'running' ? [node] : [],
    )
  }

  /** One rolling restart. */
  async #change(manager: Manager): Promise<void> {
    await this.#group.run(this.#random.between(1_000, 30_000))
    for (const name of this.#names) {
      if (this.#random.chance(0.3)) {
        const killed = this.#random.pick(this.#names)
        this.#group.crash(killed, { powerLoss: this.#random.chance(0.3) })
        await this.#group.run(this.#random.between(100, 8_000))
        this.#group.start(killed)
        await this.#ready()
      }
      const drain = this.#group.node(name).drain({ graceMs: GRACE_MS })
      await settled(this.#group, drain, READY_WITHIN_MS)
      this.#group.crash(name)
      this.#managers.set(name, manager)
      await this.#group.run(this.#random.between(0, 3_000))
      this.#group.start(name)
      await this.#ready()
      await this.#group.run(this.#random.between(0, 5_000))
    }
  }

  /** Until `createCluster` has resolved on all members, and no session lacks copies. */
  async #ready(): Promise<void> {
    const { length } = this.#names
    const isReady = (): boolean =>
      this.#serving.length === length &&
      this.#serving.every(node => node.members.length === length - 1 && (node.stats().placement?.incomplete ?? 0) === 0)
    await this.#group.runUntil(isReady, { within: READY_WITHIN_MS, what: 'all members are ready' })
  }

  #fail(what: string): void {
    this.#faults.push({ what, atMs: this.now })
  }

  #later(client: Client): void {
    if (!this.#isOver) {
      this.#group.sim.schedule(this.#random.between(20, 3_000), 'managers', '', () => this.#visit(client))
    }
  }

  #visit(client: Client): void {
    const nodes = this.#serving
    if (nodes.length === 0) return this.#later(client)
    let isOver = false
    const next = (): void => {
      if (!isOver) this.#later(client)
      isOver = true
    }
    // A member that dies takes its requests with it.
    this.#group.sim.schedule(LOST_AFTER_MS, 'managers', '', next)
    const node = this.#random.pick(nodes)
    const visit = client.session === undefined ? this.#login(client, node) : this.#use(client, node, client.session)
    // An error has acknowledged nothing.
    visit.then(next, next)
  }

  /** Brings a session to the member as the HTTP layer does. False: the client is told to try again. */
  async #isHere({ sessions }: Cluster, id: string, seen: readonly string[]): Promise<boolean> {
    await sessions.whenFresh()
    const arrived = await Promise.all(seen.map(token => sessions.whenCaughtUp(token, 2_000) ?? true))
    return !arrived.includes(false) && (await (sessions.load?.(id, seen) ?? 'current')) === 'current'
  }

  async #login(client: Client, node: Cluster): Promise<void> {
    const { sessions, users } = node
    const former = client.ended
    if (former !== undefined && (await this.#isHere(node, former, client.seen))) {
      if (sessions.find(former) !== undefined) this.#fail('an ended session was shown')
      if (this.#random.chance(0.5)) return
    }
    const write = this.#name()
    const session = sessions.create({ deferred: true }).set(write, true)
    const principal = this.#random.chance(0.5) ? `user ${write}` : undefined
    const send = { ack: 'applied', copies: 1 } as const
    const signOn = this.#random.chance(0.5)
    const receipt =
      principal === undefined ? sessions.commit(session, send) : users.login(session, principal, { ...send, signOn })
    if ((await receipt)?.outcome !== 'met') return
    client.session = { id: session.id, principal, writes: [write] }
    client.seen = [session.writeToken ?? '']
    client.ended = undefined
  }

  async #use(client: Client, node: Cluster, visit: Visit): Promise<void> {
    if (!(await this.#isHere(node, visit.id, client.seen))) return
    const session = node.sessions.find(visit.id)
    if (session === undefined || session.principal !== visit.principal) {
      this.#fail(`a user was logged out (${node.name})`)
      client.session = undefined
      return
    }
    if (visit.writes.some(write => !session.has(write))) {
      this.#fail(`an acknowledged write was missing (${node.name})`)
      client.session = undefined
      return
    }
    session.touch()
    const send = { ack: 'applied', copies: 1 } as const
    const action = this.#random.fraction()
    if (action < 0.2) return
    if (action < 0.4 && client.logsOut) {
      // Until it is acknowledged, it is open whether the session has ended.
      client.session = undefined
      const receipt = await session.invalidate(send)
      if (receipt?.outcome !== 'met') return
      client.seen = [...client.seen, session.writeToken ?? '']
      client.ended = visit.id
      this.#ended.add(visit.id)
      return
    }
    const write = this.#name()
    const receipt = await node.sessions.commit(session.set(write, true), send)
    if (receipt?.outcome !== 'met') return
    client.seen = [...client.seen.slice(-3), session.writeToken ?? '']
    client.session = { ...visit, writes: [...visit.writes, write] }
  }

  #name(): string {
    return `n${++this.#named}`
  }

  async #checkEnd(): Promise<void> {
    const find = async ({ sessions }: Cluster, id: string): Promise<Session | undefined> => {
      await settled(this.#group, sessions.load?.(id), READY_WITHIN_MS)
      return sessions.find(id)
    }
    for (const node of this.#serving) {
      for (const { session } of this.#clients) {
        const found = session === undefined ? undefined : await find(node, session.id)
        const lost = session?.writes.filter(write => found?.has(write) !== true) ?? []
        if (lost.length > 0) this.#fail(`${lost.length} writes were lost (${node.name})`)
      }
      for (const id of this.#ended) {
        if ((await find(node, id)) !== undefined) this.#fail(`an ended session is back (${node.name})`)
      }
    }
  }
}
