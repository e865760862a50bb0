import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { type BenchOptions, pairedRatio, type Row, type Target } from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import type { RedisProcess } from '../harness/redis-process.js'
import { cpuMsOf, Worker } from '../harness/worker.js'
import type { Call, KeysOrders } from './keys-member.js'

const NODES = 3
/** Each load, and how many times the cost of Redis it should have at most. The number is how many calls are made at once. */
const TARGETS = {
  'bytes-set': 0.9,
  'bytes-exact': 1.3,
  'set-hot-1': 2.1,
  'set-hot-32': 1.7,
  'set-new-32': 1.7,
  'mix-hot-1': 0.9,
  'mix-hot-32': 1.4,
  'sum-hot-1': 0.9,
  'sum-hot-32': 0.9,
  'sum-new-32': 1,
  'exact-hot-1': 1.7,
  'exact-hot-32': 1.7,
  'exact-new-1': 1.7,
  'exact-new-32': 1.7,
  'web-sum': 1.15,
  'web-exact': 1.5,
}
const WEB_ROUND_MS = 2.5
/** Work that a store puts off counts too. */
const SETTLE_MS = 100

/** Three servers with a cache and rate limiters, in tribeline or in Redis. */
class Stack {
  readonly name: string
  readonly #redis: RedisProcess | undefined
  readonly #members = Array.from({ length: NODES }, () => new Worker<KeysOrders>('state/keys-member.js'))
  readonly #agent = new Agent({ keepAlive: true })
  #ports: number[] = []

  constructor(redis: RedisProcess | undefined) {
    this.#redis = redis
    this.name = redis ? 'Redis' : 'tribeline'
  }

  async start(): Promise<void> {
    const [group, redisPort] = [loopbackGroup(NODES), this.#redis?.port]
    this.#ports = await Promise.all(this.#members.map((one, at) => one.ask('open', { at, group, redisPort })))
  }

  /** `size`: 1 for a real run. */
  async measure(load: string, size: number): Promise<Row['values']> {
    const [use, which, together] = load.split('-') as [Call | 'web' | 'bytes', string, string?]
    if (use === 'bytes') return { bytes: await this.#bytesForKey(which as Call, Math.ceil(1_000 * size)) }
    const all = this.#redis ? [...this.#members, this.#redis] : this.#members
    const before = await cpuMsOf(all)
    const calls =
      use === 'web'
        ? await this.#request(which, Math.ceil(1_000 * size))
        : await this.#run(use, which === 'new', Number(together), together === '1' ? 300 : 100, size)
    await delay(SETTLE_MS)
    return { cpuUs: (((await cpuMsOf(all)) - before) * 1_000) / calls }
  }

  async stop(): Promise<void> {
    this.#agent.destroy()
    await Promise.all(this.#members.map(one => one.stop()))
  }

  async #run(call: Call, isNew: boolean, together: number, roundsPerSecond: number, seconds: number): Promise<number> {
    const rounds = Math.ceil(roundsPerSecond * seconds)
    const order = { call, isNew, together, rounds, roundMs: 1_000 / roundsPerSecond }
    await Promise.all(this.#members.map(one => one.ask('run', order)))
    return NODES * rounds * together
  }

  async #request(path: string, count: number): Promise<number> {
    const startMs = performance.now()
    for (let number = 0; number < count; number++) {
      const url = `http://127.0.0.1:${this.#ports[number % NODES]}/${path}?client=${number % 100}`
      const [response] = (await once(get(url, { agent: this.#agent }), 'response')) as [IncomingMessage]
      if (response.statusCode !== 200) throw new Error(`${this.name} has responded with ${response.statusCode}`)
      await once(response.resume(), 'end')
      const restMs = startMs + number * WEB_ROUND_MS - performance.now()
      if (restMs > 0) await delay(restMs)
    }
    return count
  }

  /** On one server, because each has a copy. */
  async #bytesForKey(call: Call, rounds: number): Promise<number> {
    const [first] = this.#members as [Worker<KeysOrders>]
    const before = await first.ask('bytes', null)
    const keys = await this.#run(call, true, 32, 1_000, rounds / 1_000)
    return ((await first.ask('bytes', null)) - before) / keys
  }
}

/** The cost of caches and rate limits, beside Redis if that is installed. The two take turns. */
export async function costOfKeys(
  redis: RedisProcess | undefined,
  { quick, passes, progress }: BenchOptions,
): Promise<{ rows: Row[]; targets: Target[] }> {
  const stacks = [...(redis ? [new Stack(redis)] : []), new Stack(undefined)]
  const size = quick ? 0.03 : 1
  const rows: Row[] = []
  try {
    for (const stack of stacks) await stack.start()
    for (const kind of Object.keys(TARGETS)) {
      progress(`shared: ${kind}`)
      const isMemory = kind.startsWith('bytes')
      // The first calls run before the code is compiled.
      for (const stack of stacks) await stack.measure(kind, size * (isMemory ? 0.1 : kind.startsWith('web') ? 6 : 2))
      for (let pass = 0; pass < (isMemory ? 1 : passes); pass++)
        for (const stack of stacks)
          rows.push({ labels: { kind, stack: stack.name }, values: await stack.measure(kind, size) })
    }
  } finally {
    await Promise.all(stacks.map(stack => stack.stop()))
  }
  const targets = Object.entries(TARGETS).map(([kind, atMost]): Target => {
    const key = kind.startsWith('bytes') ? 'bytes' : 'cpuUs'
    const ratio = pairedRatio(rows, { kind, stack: 'tribeline' }, { stack: 'Redis' }, key)
    return { what: `${kind}, as a multiple of Redis`, wanted: { atMost }, unit: 'x', ...ratio }
  })
  return { rows, targets }
}
