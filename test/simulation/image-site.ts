import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { digestOf, FORMER_ID } from '../../lib/sessions/session/ids/history-table.js'
import { LINEAGE } from '../../lib/sessions/session/ids/id-history.js'
import type { Session } from '../../lib/sessions/session/session.js'
import { type Launch, SimCluster } from '../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../lib/testing/sim-random.js'

/** In seconds. With 0, a session never expires. The longest one is beyond the time for which a new member asks each record again. */
const INTERVALS = [0, 4, 15, 90]
const USERS = 40

/** Members that say how they have copied the sessions, and visitors that use every table of a member. */
export class ImageSite {
  readonly sim: SimCluster<Cluster>
  /** By member: the end of each log record about a finished state transfer. */
  readonly transfers: Map<string, string[]> = new Map()
  /** Every session id and sign-on id that a visitor has had. */
  readonly ids: Set<string> = new Set()
  readonly signOnIds: Set<string> = new Set()
  /** By record: when it was last used. */
  readonly usedAtMs: Map<string, number> = new Map()
  readonly #random: SimRandom

  constructor(seed: number, optionsOf: (name: string, launch: Launch) => ClusterOptions) {
    this.sim = new SimCluster({
      seed,
      launch: launch => {
        const { name, runtime } = launch
        const transfers: string[] = []
        this.transfers.set(name, transfers)
        const info = (...words: unknown[]): void => {
          const [, how] = /has finished a state transfer\. It has (.*)/.exec(words.join()) ?? []
          if (how !== undefined) transfers.push(how)
        }
        return createCluster({ ...optionsOf(name, launch), name, runtime, logger: { info, warn() {}, error() {} } })
      },
    })
    this.#random = this.sim.sim.random.fork('visitors')
  }

  /** Makes a random request to a member every few milliseconds, until `work` is done. */
  async busy<T>(member: Cluster, work: () => Promise<T>): Promise<T> {
    let isBusy = true
    const next = (): void => {
      if (!isBusy) return
      this.visit(member)
      this.sim.sim.schedule(this.#random.between(1, 12), 'visit', '', next)
    }
    next()
    return await work().finally(() => (isBusy = false))
  }

  /** One random request. */
  visit({ sessions, users }: Cluster): void {
    const random = this.#random
    const pick = <T>(items: readonly T[]): T => items[random.uint32() % items.length]!
    const user = `user${random.uint32() % USERS}`
    const create = (deferred = false): Session =>
      sessions.create({ maxInactiveInterval: pick(INTERVALS), attributes: [['cart', user]], deferred })
    let session = (random.chance(0.7) && sessions.find(pick([...sessions.ids()].sort()) ?? '')) || create()
    const write = (): unknown => sessions.commit(session.set(pick(['a', 'b']), 'x'.repeat(random.uint32() % 600)))
    const regenerate = (): unknown => {
      const old = session
      session = create(true)
      session.setReserved(LINEAGE, sessions.history?.handOn(old))
      session.setReserved(FORMER_ID, Buffer.from(digestOf(old.id)))
      void old.invalidate()
      return sessions.commit(session)
    }
    const requests: (() => unknown)[] = [
      write,
      write,
      regenerate,
      () => session.changeId(),
      () => users.login(session, user),
      () => users.login(session, user, { signOn: true }),
      () => users.login(session, user, { maxSessions: 2 }),
      () => users.join(session, pick([...this.signOnIds]) ?? ''),
      () => sessions.commit(Object.assign(session, { maxInactiveInterval: pick(INTERVALS) })),
      () => pick([() => users.logout(session), () => session.invalidate(), () => users.endAll(user)])(),
    ]
    session.touch()
    this.ids.add(session.id)
    void pick(requests)()
    this.ids.add(session.id)
    this.usedAtMs.set(session.key!, this.sim.sim.now)
    const signOnId = session.isValid ? users.signOnOf(session) : undefined
    if (signOnId !== undefined) this.signOnIds.add(signOnId)
  }
}
