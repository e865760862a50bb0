// The only old member goes away during an image. These tests have more sessions than a joining member has ranges in its seen-set.

import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { costly } from '../../helpers/costly.js'
import { SEED, sampleOf } from '../../helpers/seed.js'
import { leave, settled } from '../../simulation/counters.js'

const ENDS = ['is killed', 'stalls', 'leaves'] as const

/** A member with many sessions, and a slow link to those that join it. */
class Join {
  readonly sim: SimCluster<Cluster>
  readonly confirmedLogins: string[] = []
  readonly #log: unknown[] = []

  constructor() {
    const logger = { info: ({ code }: { code?: string }) => void this.#log.push(code), warn() {}, error() {} }
    this.sim = new SimCluster({
      seed: SEED,
      network: { limits: { windowBytes: 65_536 } },
      launch: ({ name, runtime }) => createCluster({ name, runtime, logger }),
    })
  }

  get sessions(): Cluster['sessions'] {
    return this.sim.node('old').sessions
  }

  get hasCopied(): boolean {
    return this.#log.includes('TRIBELINE_TRANSFER_FINISHED')
  }

  /** Each session has later changes, so its deltas have gaps between them. */
  async fill(length: number, bytes: number): Promise<string[]> {
    await this.sim.started('old')
    return Array.from({ length }, () => {
      const session = this.sessions.create({ attributes: [['profile', 'x'.repeat(bytes)]] })
      for (const item of [1, 2]) void this.sessions.commit(session.set('cart', item))
      return session.id
    })
  }

  /** Resolves when the copy has begun. */
  async start(name: string): Promise<void> {
    this.#log.length = 0
    this.sim.network.setQuality({ minDelayMs: 10, maxDelayMs: 10 })
    this.sim.start(name)
    await this.sim.runUntil(() => this.#log.includes('TRIBELINE_TRANSFER_STARTED'), { within: 60_000 })
  }

  /** The change of another session follows, which the new member cannot merge without that session. */
  logIn(otherId: string): void {
    const { sessions } = this
    const session = sessions.create({ deferred: true }).set('user', 'ann')
    void sessions.commit(session)?.then(({ outcome }) => outcome === 'met' && this.confirmedLogins.push(session.id))
    void sessions.commit(sessions.find(otherId)!.set('cart', session.id))
  }

  /** Returns a function that tells whether the new member has a session. */
  async loseDonor(end: (typeof ENDS)[number]): Promise<(id: string) => boolean> {
    if (end === 'stalls') this.sim.pause('old')
    else {
      if (end === 'leaves') await settled(this.sim, this.sim.node('old').leave())
      this.sim.crash('old')
    }
    await this.sim.run(70_000)
    const { sessions } = this.sim.node('new')
    return id => sessions.find(id) !== undefined
  }
}

for (const end of sampleOf(ENDS)) {
  test(`if the donor ${end} late in its image, logins and logouts during the copy are kept`, async t => {
    const join = new Join()
    const { sim } = join
    const ids = await join.fill(20_000, 300)
    // No record has the last deltas then, so the next ones need a range of their own.
    void join.sessions.create().invalidate()
    await join.start('trial')
    const copyMs = await sim.runUntil(() => join.hasCopied, { within: 120_000 })
    await sim.run(2_000)
    await settled(sim, sim.node('trial').leave())
    sim.crash('trial')

    await join.start('new')
    await sim.run(0.5 * copyMs)
    const loggedOut = ids.splice(0, 40)
    for (const id of loggedOut) {
      join.logIn(ids.pop()!)
      void join.sessions.find(id)!.invalidate()
    }
    await sim.run(0.35 * copyMs)
    const has = await join.loseDonor(end)
    t.false(join.hasCopied)
    t.true(ids.filter(has).length > 13_000, 'the new member keeps what it has got of the image')
    t.deepEqual([join.confirmedLogins.filter(has).length, loggedOut.filter(has)], [40, []])
    await leave(sim)
  })
}

// A login is two writes here. With 30,000, the member gives up the image before it loses the donor.
for (const logins of [20_000, 30_000]) {
  for (const end of sampleOf(ENDS, 1)) {
    costly(`if the donor ${end} after ${logins} logins during its image, the confirmed ones are kept`, async t => {
      const join = new Join()
      const ids = await join.fill(8_000, 8_000)
      await join.start('new')
      for (let count = 0; count < logins; count++) {
        if (count % 200 === 0) await join.sim.run(20)
        join.logIn(ids[count % ids.length]!)
      }
      await join.sim.run(500)
      const has = await join.loseDonor(end)
      t.false(join.hasCopied)
      t.true(join.confirmedLogins.length > 4_000, `${join.confirmedLogins.length} logins are confirmed`)
      t.is(join.confirmedLogins.filter(id => !has(id)).length, 0)
      await leave(join.sim)
    })
  }
}
