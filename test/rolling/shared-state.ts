// Maps, counters and presence in a simulated rolling upgrade from the last release, a rollback, and another upgrade, under traffic.
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import * as today from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { SEED } from '../helpers/seed.js'
import { checkCommands } from './commands.js'
import { checkMessages } from './messages.js'
import { buildOld, NoHistoryError } from './old-build.js'
import { LAST_RELEASE } from './releases.js'
import { checkStoredMaps } from './stored-maps.js'

const SERVERS = ['a', 'b', 'c']
const CLIENT = 'worker'
const COMMAND = 'command'
const YEAR_MS = 366 * 86_400_000
const BLOCK = { windowMs: YEAR_MS, window: 'first-hit', exact: true } as const

type Library = Pick<typeof today, 'createCluster'>

/** Changes everything on all processes, and knows what each of them must show. */
class Rollout {
  readonly sim: SimCluster<today.Cluster>
  readonly #libraries = new Map<string, Library>()
  readonly #random: SimRandom
  readonly #values = new Map<string, number>()
  readonly #hits = new Map<string, number>()
  readonly #blocked = new Set<string>()
  /** Keys with a call under way, or whose last change may not have reached all processes. */
  readonly #busy = new Set<string>()
  readonly #faults: string[] = []
  #steps = 0

  constructor(seed: number) {
    this.#random = new SimRandom(`rollout ${seed}`)
    this.sim = new SimCluster({
      seed,
      launch: async ({ name, runtime }) => {
        if (name.startsWith(COMMAND)) {
          const client = await this.#libraries.get(name)!.createCluster({ runtime, mode: 'client' })
          client.map('m').set(name, 0)
          await client.leave()
          return client
        }
        const mode = name === CLIENT ? 'client' : 'member'
        const node = await this.#libraries.get(name)!.createCluster({ name, runtime, mode })
        // A map with a Keyv store numbers its deletes apart, which members without that store must not notice.
        if (this.#libraries.get(name) === today && this.#random.chance(0.7))
          new KeyvTribeline({ cluster: node, name: 'm' })
        const presence = node.presence('online')
        presence.track('lobby', name)
        await Promise.all([node.map('m').ready, node.counters('hits').ready, presence.ready])
        if (name !== CLIENT) this.#compare(node, 'when it is ready')
        return node
      },
    })
  }

  /** A successor with another name starts before its predecessor drains, as in Kubernetes. */
  async replace(name: string, successor: string, library: Library): Promise<void> {
    const start = (): Promise<void> => {
      this.#libraries.set(successor, library)
      const member = this.sim.start(successor)
      return this.#busyUntil(() => member.node !== undefined)
    }
    if (successor !== name) await start()
    const node = this.#libraries.has(name) ? this.sim.node(name) : undefined
    if (node !== undefined) {
      const report = node.drain({ graceMs: 200 })
      await this.#busyUntil(() => node.state === 'left')
      if (name !== CLIENT) assert.equal((await report).undelivered, 0, `${name} has left keys behind`)
      this.sim.crash(name)
    }
    if (successor === name) await start()
  }

  /** A command writes and leaves at once, without waiting for its copy. */
  async runCommand(library: Library): Promise<void> {
    const name = `${COMMAND} ${this.sim.sim.now}`
    this.#libraries.set(name, library)
    this.#values.set(name, 0)
    this.#busy.add(name)
    const member = this.sim.start(name)
    await this.#busyUntil(() => member.node?.state === 'left')
    this.sim.crash(name)
    this.#busy.delete(name)
  }

  async check(withClient: boolean): Promise<void> {
    await this.traffic(this.#random.pick([0, 500, 3_000]))
    await this.sim.run(3_000)
    assert.deepEqual([...this.#busy], [], 'calls have not ended')
    const running = this.sim.members.filter(({ state }) => state === 'running')
    const names = running.map(({ name }) => name).filter(name => withClient || name !== CLIENT)
    for (const name of names) {
      const node = this.sim.node(name)
      this.#compare(node, 'at rest')
      const listed = node.presence('online').list('lobby')
      assert.deepEqual(listed.map(({ value }) => value).sort(), names.toSorted(), `presence on ${name}`)
    }
    assert.deepEqual(this.#faults, [])
  }

  async traffic(ms: number): Promise<void> {
    const untilMs = this.sim.sim.now + ms
    await this.#busyUntil(() => this.sim.sim.now >= untilMs)
  }

  async #busyUntil(isDone: () => boolean): Promise<void> {
    for (const untilMs = this.sim.sim.now + 25_000; !isDone(); await this.sim.run(this.#random.between(1, 60))) {
      assert.ok(this.sim.sim.now < untilMs, 'a start or a drain does not end')
      for (const { name, node, state } of this.sim.members)
        if (state === 'running' && node?.state === 'ready') this.#step(node, name)
    }
  }

  #step(node: today.Cluster, name: string): void {
    const random = this.#random
    const kind = random.pick(['set', 'set', 'delete', 'hit', 'hit', 'exact', 'exact', 'reset', 'block'] as const)
    const group = kind === 'set' || kind === 'delete' ? 'key' : kind === 'block' ? 'block' : 'count'
    const key = `${group} ${random.uint32() % 200}`
    if (this.#busy.has(key)) return
    const [map, counters] = [node.map<number>('m'), node.counters('hits')]
    let call: unknown
    if (kind === 'set') {
      this.#values.set(key, ++this.#steps)
      call = map.setAcked(key, this.#steps, { ttlMs: random.chance(0.5) ? undefined : YEAR_MS, copies: 'all' })
    } else if (kind === 'delete') {
      this.#values.delete(key)
      call = map.deleteAcked(key)
    } else if (kind === 'reset') {
      this.#hits.delete(key)
      call = counters.reset(key)
    } else if (kind === 'block') {
      this.#blocked.add(key)
      call = counters.set(key, 100, BLOCK)
    } else {
      this.#hits.set(key, (this.#hits.get(key) ?? 0) + 1)
      call = counters.add(key, 1, { windowMs: YEAR_MS, exact: kind === 'exact' })
    }
    this.#busy.add(key)
    const failed = (error: unknown): void => void this.#faults.push(`${kind} on ${name}: ${error}`)
    const release = (): void => void this.sim.sim.schedule(1_500, 'release', 'test', () => this.#busy.delete(key))
    void Promise.resolve(call).catch(failed).then(release)
  }

  #compare(node: today.Cluster, when: string): void {
    const [map, counters] = [node.map<number>('m'), node.counters('hits')]
    const expect = (key: string, found: unknown, wanted: unknown): void => {
      if (found !== wanted && !this.#busy.has(key))
        this.#faults.push(`${node.name} ${when} at ${this.sim.sim.now}: ${key} is ${found}, not ${wanted}`)
    }
    for (const key of new Set([...this.#values.keys(), ...map.keys()])) expect(key, map.get(key), this.#values.get(key))
    for (const key of this.#blocked) expect(key, counters.get(key, BLOCK).count, 100)
    for (let n = 0; n < 200; n++) {
      const key = `count ${n}`
      expect(key, counters.get(key, { windowMs: YEAR_MS }).count, this.#hits.get(key) ?? 0)
    }
  }
}

/** Odd seeds have one server, which is replaced with a surge. Even ones have three, and every other one of those a client. */
async function run(seed: number, old: Library): Promise<void> {
  const rollout = new Rollout(seed)
  const withClient = seed % 4 === 0
  let names = seed % 2 === 1 ? ['a'] : [...SERVERS, ...(withClient ? [CLIENT] : [])]
  for (const name of names) await rollout.replace(name, name, old)
  await rollout.traffic(5_000)
  for (const [round, library] of [today, old, today, old].entries()) {
    const successors = names.map(name => (seed % 2 === 1 ? `a${round}` : name))
    for (const [at, name] of names.entries()) {
      await rollout.replace(name, successors[at]!, library)
      await rollout.runCommand(today)
      await rollout.check(withClient)
    }
    names = successors
    await rollout.runCommand(old)
    await rollout.check(withClient)
  }
}

const { values } = parseArgs({
  options: { seed: { type: 'string', default: String(SEED) }, seeds: { type: 'string', default: '12' } },
})
try {
  const dist = await buildOld(LAST_RELEASE.commit)
  const old = (await import(`${dist}/lib/index.js`)) as Library
  for (let seed = Number(values.seed); seed < Number(values.seed) + Number(values.seeds); seed++) {
    console.log(`seed ${seed}`)
    await run(seed, old)
    await checkStoredMaps(dist, seed)
  }
  await checkMessages(old)
  await checkCommands(old)
} catch (error) {
  if (!(error instanceof NoHistoryError)) throw error
  console.log(`SKIP ${error.message}`)
}
