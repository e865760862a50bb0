import test from 'ava'
import {
  type Cluster,
  type ClusterOptions,
  createCluster,
  LoginRefusedError,
  type Session,
} from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { seeds, variantOf } from '../../helpers/seed.js'
import { leave, running, settled } from '../../simulation/counters.js'

type Sim = SimCluster<Cluster>

/** Starts members whose sessions lie on two of them. `web` holds none. */
async function start(seed: string | number, names: readonly string[], more: ClusterOptions = {}): Promise<Sim> {
  const sim: Sim = new SimCluster<Cluster>({
    seed,
    launch: ({ name, runtime }) => {
      const weight = name === 'web' ? 0 : 1
      const sessions = { manager: 'backup', partitions: 16, weight, ...more.sessions } as const
      return createCluster({ ...more, name, runtime, sessions })
    },
  })
  await sim.started(...names)
  await sim.runUntil(() => running(sim).every(node => node.members.length === names.length - 1), { within: 20_000 })
  await sim.run(5_000)
  return sim
}

/** Logs in with a new session, and returns its id. */
async function login(sim: Sim, name: string, principal: string, signOn = false): Promise<string> {
  const { sessions, users } = sim.node(name)
  const session = sessions.create({ deferred: true })
  await settled(sim, users.login(session, principal, { signOn }))
  return session.id
}

async function idsOf(sim: Sim, name: string, principal: string): Promise<string[]> {
  const list = await settled(sim, sim.node(name).users.listSessions(principal))
  return (list?.sessions ?? []).map(({ id }) => id).sort()
}

const NAMES = ['a', 'b', 'c', 'd', 'web']

test('a login above the limit ends the oldest one, wherever the sessions lie', async t => {
  const sim = await start(1, NAMES, { users: { maxSessions: 2 } })
  const ids: string[] = []
  for (const name of [...NAMES, ...NAMES]) {
    ids.push(await login(sim, name, 'ann'))
    t.deepEqual(await idsOf(sim, 'web', 'ann'), ids.slice(-2).sort())
  }
  await leave(sim)
})

test('a login above the limit is refused, and the session stays as it was', async t => {
  const sim = await start(2, NAMES, { users: { maxSessions: 1, whenFull: 'refuse' } })
  const first = await login(sim, 'a', 'ann')
  for (const name of NAMES) {
    const { sessions, users } = sim.node(name)
    const session = sessions.create({ attributes: [['cart', 1]] })
    const { id } = session
    await t.throwsAsync(settled(sim, users.login(session, 'ann')), { code: 'LOGIN_REFUSED' })
    t.deepEqual([session.id, session.principal, session.get('cart')], [id, undefined, 1])
  }
  t.truthy(await settled(sim, sim.node('web').users.end(first)))
  t.truthy(await login(sim, 'web', 'ann'))
  await leave(sim)
})

test('endAll ends every session but one, and all who have it hear of the end once', async t => {
  const sim = await start(3, NAMES)
  const heard = new Map(NAMES.map(name => [name, [] as string[]]))
  for (const name of NAMES) sim.node(name).users.on('ended', ({ id, why }) => heard.get(name)?.push(`${id} ${why}`))
  const ids: string[] = []
  for (const name of NAMES) ids.push(await login(sim, name, 'ann'))
  const other = await login(sim, 'b', 'bob')
  const { sessions, users } = sim.node('web')
  await settled(sim, sessions.load?.(ids[0]!))
  await settled(sim, sessions.load?.(ids[1]!))
  const receipt = await settled(sim, users.endAll('ann', { except: sessions.find(ids[0]!)! }))
  t.like(receipt, { outcome: 'met', applied: 4 })
  t.deepEqual(await idsOf(sim, 'a', 'ann'), [ids[0]!])
  t.deepEqual(await idsOf(sim, 'a', 'bob'), [other])
  await sim.run(5_000)
  for (const [name, all] of heard) {
    t.is(new Set(all).size, all.length, `${name} heard ${all.join()}`)
    t.true(all.every(one => one.endsWith('forced')))
  }
  t.is(new Set([...heard.values()].flat()).size, 4)
  // These two are not held by the members that use them.
  t.true(heard.get('web')?.includes(`${ids[4]} forced`))
  t.true(heard.get('web')?.includes(`${ids[1]} forced`))
  await leave(sim)
})

test('a sign-on and its sessions end together, wherever they lie', async t => {
  const sim = await start(4, NAMES)
  const first = await login(sim, 'a', 'ann', true)
  await settled(sim, sim.node('web').sessions.load?.(first))
  const signOn = sim.node('web').users.signOnOf(sim.node('web').sessions.find(first)!)!
  for (const name of ['b', 'c', 'd', 'web']) {
    const { sessions, users } = sim.node(name)
    const session = sessions.create({ deferred: true })
    t.is(users.join(session, signOn), 'ann')
    await settled(sim, sessions.commit(session))
  }
  const ids = await idsOf(sim, 'd', 'ann')
  t.is(ids.length, 5)
  t.truthy(await settled(sim, sim.node('web').users.end(ids[2]!)))
  await sim.run(50)
  t.deepEqual(await idsOf(sim, 'd', 'ann'), [])
  for (const node of running(sim)) t.is(node.users.signedOn(signOn), undefined)
  await leave(sim)
})

test('a sign-on lives while one of its sessions is used, and expires with the last one', async t => {
  const sim = await start(5, NAMES, { sessions: { maxInactiveInterval: 20 } })
  const first = await login(sim, 'a', 'ann', true)
  const signOn = sim.node('a').users.signOnOf(sim.node('a').sessions.find(first)!)!
  const { sessions, users } = sim.node('web')
  const session = sessions.create({ deferred: true, maxInactiveInterval: 60 })
  users.join(session, signOn)
  await settled(sim, sessions.commit(session))
  for (let n = 0; n < 10; n++) {
    await sim.run(10_000)
    await settled(sim, sessions.load?.(session.id))
    sessions.find(session.id)?.touch()
  }
  t.deepEqual(await idsOf(sim, 'b', 'ann'), [session.id])
  for (const node of running(sim)) t.is(node.users.signedOn(signOn), 'ann')
  await sim.run(70_000)
  for (const node of running(sim)) t.is(node.users.signedOn(signOn), undefined)
  await sim.run(60_000)
  t.deepEqual(await idsOf(sim, 'b', 'ann'), [])
  t.is(sim.node('a').replication.replica.size, 0)
  await leave(sim)
})

test('all members list the same principals, page by page', async t => {
  const sim = await start(6, NAMES)
  for (let n = 10; n < 20; n++) for (let m = 10; m <= n; m += 3) await login(sim, NAMES[n % 5]!, `user${n}`)
  for (const { users } of running(sim)) {
    const all: string[] = []
    let after: string | undefined
    do {
      const page = await settled(sim, users.listPrincipals({ limit: 3, ...(after === undefined ? {} : { after }) }))
      all.push(...(page?.principals ?? []).map(({ principal, sessions }) => `${principal} ${sessions}`))
      t.true(page?.isComplete)
      after = page?.next
    } while (after !== undefined)
    t.deepEqual(
      all,
      [1, 1, 1, 2, 2, 2, 3, 3, 3, 4].map((sessions, n) => `user${n + 10} ${sessions}`),
    )
  }
  await leave(sim)
})

for (const whenFull of ['endOldest', 'refuse'] as const) {
  test(`logins on both sides of a cut, ${whenFull}: one stays when it is over`, async t => {
    for (const seed of seeds(2)) {
      const sim = await start(`cut ${seed}`, NAMES, { users: { maxSessions: 1, whenFull } })
      const other = await login(sim, 'a', 'bob')
      sim.partition(['a', 'b'], ['c', 'd', 'web'])
      await sim.run(variantOf(seed, 2) * 5_000)
      const ids = [await login(sim, 'a', 'ann'), await login(sim, 'web', 'ann')]
      await sim.run(variantOf(seed, 2) * 2_000)
      sim.heal()
      await sim.run(15_000)
      t.deepEqual(await idsOf(sim, 'b', 'ann'), [ids[whenFull === 'refuse' ? 0 : 1]!], `seed ${seed}`)
      t.deepEqual(await idsOf(sim, 'b', 'bob'), [other], `seed ${seed}`)
      await leave(sim)
    }
  })
}

for (const whenFull of ['endOldest', 'refuse'] as const) {
  test(`${whenFull}: logins do not wait for a member that is known to be silent, and the limit holds`, async t => {
    for (const seed of seeds(2)) {
      const sim = await start(`hangs ${seed}`, NAMES, { users: { maxSessions: 1, whenFull } })
      const users = Array.from({ length: 12 }, (_, n) => `user ${n}`)
      const kept = new Map<string, string>()
      for (const user of users) kept.set(user, await login(sim, 'c', user))
      t.true([...kept.values()].some(id => sim.node('a').holders(id).includes('c')))
      sim.pause('c')
      await sim.run(2_600)
      for (const [user, earlier] of [...kept]) {
        const sinceMs = sim.sim.now
        if (whenFull === 'refuse') await t.throwsAsync(login(sim, 'a', user), { code: 'LOGIN_REFUSED' })
        else kept.set(user, await login(sim, 'a', user))
        t.true(sim.sim.now - sinceMs < 300, `${sim.sim.now - sinceMs} ms, seed ${seed}`)
        await sim.run(20)
        const isKept = NAMES.some(name => name !== 'c' && sim.node(name).sessions.find(earlier) !== undefined)
        t.is(isKept, whenFull === 'refuse', `${user}, seed ${seed}`)
      }
      sim.resume('c')
      await sim.run(15_000)
      for (const [user, id] of kept) t.deepEqual(await idsOf(sim, 'c', user), [id], `seed ${seed}`)
      await leave(sim)
    }
  })
}

test('a member that logs a user in and dies has still ended the other session', async t => {
  for (const seed of seeds(2)) {
    const sim = await start(`dies ${seed}`, NAMES, { users: { maxSessions: 1 } })
    await login(sim, 'b', 'ann')
    const { sessions, users } = sim.node('web')
    const session = sessions.create({ deferred: true })
    void users.login(session, 'ann')
    // As if it had died between the login and the question to the others.
    await sim.run(variantOf(seed, 2))
    sim.crash('web')
    await sim.run(15_000)
    t.is((await idsOf(sim, 'a', 'ann')).length, 1, `seed ${seed}`)
    await leave(sim)
  }
})

test('sessions on the side of a cut that did not hear of endAll end when it is over', async t => {
  for (const seed of seeds(2)) {
    const sim = await start(`revoked ${seed}`, NAMES)
    for (const name of NAMES) await login(sim, name, 'ann')
    sim.partition(['a', 'b'], ['c', 'd', 'web'])
    await sim.run(variantOf(seed, 2) * 3_000)
    await settled(sim, sim.node('a').users.endAll('ann'))
    await login(sim, 'd', 'bob')
    await sim.run(1_000)
    const later = await login(sim, 'a', 'ann')
    await sim.run(variantOf(seed, 2) * 1_000)
    sim.heal()
    await sim.run(15_000)
    t.deepEqual(await idsOf(sim, 'c', 'ann'), [later], `seed ${seed}`)
    t.is((await idsOf(sim, 'c', 'bob')).length, 1, `seed ${seed}`)
    await leave(sim)
  }
})

interface Made {
  readonly session: Session
  readonly principal: string
  readonly atMs: number
  /** The login whose sign-on this session has joined, or this login itself. */
  readonly root: Made
  signOn?: string | undefined
  /** Undefined if nobody has acknowledged it. */
  outcome?: 'in' | 'refused'
}

const SEEDS = [...seeds(2), 21]
const PRINCIPALS = ['ann', 'bob', 'cy']
/** More than members' clocks and a delta's way differ by. */
const ABOUT_MS = 500

/** What happens to the users of a cluster, in a random order. */
class Story {
  readonly made: Made[] = []
  readonly ended = new Set<Made>()
  readonly endedAllMs = new Map<string, number>()
  readonly why = new Map<string, string>()
  readonly #sim: Sim
  readonly #random: SimRandom

  constructor(sim: Sim, random: SimRandom) {
    this.#sim = sim
    this.#random = random
    for (const node of running(sim)) this.follow(node)
  }

  follow({ users }: Cluster): void {
    users.on('ended', event => this.why.set(event.id, event.why))
  }

  login(node: Cluster, principal: string, signOn: boolean): void {
    const session = node.sessions.create({ deferred: true })
    const promise = node.users.login(session, principal, { signOn })
    this.#add(session, principal, promise, () => (signOn ? node.users.signOnOf(session) : undefined))
  }

  join(node: Cluster): void {
    const root = this.#any(one => one.signOn !== undefined)
    const session = node.sessions.create({ deferred: true })
    if (root?.signOn === undefined || node.users.join(session, root.signOn) === undefined) return
    this.#add(session, root.principal, node.sessions.commit(session), () => undefined, root)
  }

  end(node: Cluster): void {
    const one = this.#any(({ outcome }) => outcome === 'in')
    if (one === undefined) return
    node.users.end(one.session.id)?.then(
      receipt => receipt !== undefined && this.ended.add(one.root),
      () => {},
    )
  }

  endAll(node: Cluster, principal: string): void {
    void node.users.endAll(principal).catch(() => {})
    this.endedAllMs.set(principal, this.#sim.sim.now)
  }

  /** Each session lies on two members, so one of them may die, once both have it. */
  async crash(): Promise<void> {
    const sim = this.#sim
    sim.heal()
    await sim.run(20_000)
    const { name } = this.#random.pick(sim.members)
    sim.crash(name)
    await sim.run(this.#random.between(100, 20_000))
    sim.start(name)
    await sim.runUntil(() => running(sim).length === NAMES.length, { within: 30_000 })
    this.follow(sim.node(name))
  }

  split(): void {
    const names = this.#random.shuffle(this.#sim.members.map(({ name }) => name))
    const cut = this.#random.between(1, names.length - 1)
    this.#sim.partition(names.slice(0, cut), names.slice(cut))
  }

  #any(test: (one: Made) => boolean): Made | undefined {
    const all = this.made.filter(test)
    return all[this.#random.between(0, all.length)]
  }

  #add(
    session: Session,
    principal: string,
    promise: Promise<unknown> | undefined,
    signOnOf: () => string | undefined,
    root?: Made,
  ): void {
    const one: Made = {
      session,
      principal,
      atMs: this.#sim.sim.now,
      get root() {
        return root ?? one
      },
    }
    this.made.push(one)
    promise?.then(
      () => {
        one.outcome = 'in'
        one.signOn = signOnOf()
      },
      error => {
        // After any other error the login may have been stored all the same.
        if (error instanceof LoginRefusedError) one.outcome = 'refused'
      },
    )
  }
}

for (const whenFull of ['endOldest', 'refuse'] as const) {
  test(`logins, logouts and revocations while members die and part, ${whenFull}: only those end that must`, async t => {
    for (const seed of SEEDS) {
      const random = new SimRandom(`${whenFull} ${seed}`)
      const maxSessions = random.between(1, 3)
      const sim = await start(`${whenFull} ${seed}`, NAMES, { users: { maxSessions, whenFull } })
      const story = new Story(sim, random)
      for (let step = 0; step < 50; step++) {
        const node = random.pick(running(sim))
        const principal = random.pick(PRINCIPALS)
        const draw = random.between(0, 99)
        if (draw < 55) story.login(node, principal, random.chance(0.4))
        else if (draw < 68) story.join(node)
        else if (draw < 76) story.end(node)
        else if (draw < 82) story.endAll(node, principal)
        else if (draw < 90) story.split()
        else if (draw < 96) sim.heal()
        else await story.crash()
        await sim.run(random.chance(0.4) ? random.between(0, 30) : random.between(100, 3_000))
      }
      sim.heal()
      await sim.run(60_000)
      for (const principal of PRINCIPALS) {
        const left = await idsOf(sim, 'web', principal)
        for (const name of NAMES) t.deepEqual(await idsOf(sim, name, principal), left, `${name}, seed ${seed}`)
        const all = story.made.filter(one => one.principal === principal)
        const roots = all.filter(one => one.root === one)
        const standing = new Set(all.filter(one => left.includes(one.session.id)).map(({ root }) => root))
        t.true(standing.size <= maxSessions, `${standing.size} of ${maxSessions}, seed ${seed}`)
        const endedMs = story.endedAllMs.get(principal) ?? -Infinity
        for (const { session, root, atMs, outcome } of all) {
          const joined = root.session === session ? '' : ` joined ${root.session.id.slice(0, 4)} of ${root.atMs}`
          const about = `${session.id.slice(0, 4)} of ${principal} at ${atMs}${joined}, ${story.why.get(session.id)}, seed ${seed}`
          const isLeft = left.includes(session.id)
          if (story.ended.has(root)) t.false(isLeft, `ended: ${about}`)
          if (root.atMs < endedMs - ABOUT_MS) t.false(isLeft, `revoked at ${endedMs}: ${about}`)
          if (outcome === 'refused') t.false(isLeft, `refused: ${about}`)
          if (isLeft || outcome !== 'in' || story.ended.has(root) || root.atMs < endedMs + ABOUT_MS) continue
          const others = roots.filter(one => one !== root && one.outcome !== 'refused')
          const rivals = others.filter(one => whenFull === 'refuse' || one.atMs > root.atMs - ABOUT_MS)
          t.true(rivals.length >= maxSessions, `lost for nothing: ${about}`)
        }
      }
      t.pass(`seed ${seed}`)
      await leave(sim)
    }
  })
}
