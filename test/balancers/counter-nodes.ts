import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { SessionHttpStats } from '../../lib/http/index.js'
import type { RebalanceStats } from '../../lib/index.js'
import type { CounterNodeConfig, CounterNodeMessage, CounterNodeOrder } from './counter-node.js'

const PORTS = [20_000, 60_000] as const
const READY_WITHIN_MS = 60_000

type Ready = Extract<CounterNodeMessage, { type: 'ready' }>
type Stats = Extract<CounterNodeMessage, { type: 'stats' }>
type Group = Pick<CounterNodeConfig, 'group' | 'multicastPort' | 'secret'>

/** Processes that serve counters, started together and ended by pid, whatever happens. */
export class CounterNodes {
  /** Where they serve, on 127.0.0.1. */
  readonly ports: readonly number[]
  /** The same without AJP. */
  readonly httpPorts: readonly number[]
  readonly #names: readonly string[]
  readonly #children: readonly ChildProcess[]
  readonly #group: Group
  readonly #endsWithUs = (): void => this.#kill()

  private constructor(
    names: readonly string[],
    children: readonly ChildProcess[],
    ready: readonly Ready[],
    group: Group,
  ) {
    this.#group = group
    this.#names = names
    this.#children = children
    this.ports = ready.map(({ port }) => port)
    this.httpPorts = ready.map(({ httpPort }) => httpPort)
    process.on('exit', this.#endsWithUs)
  }

  /** Starts nodes in a group of their own, or in that of `joined`. Resolves when each has found the others. */
  static async start(
    names: readonly string[],
    options: Pick<
      CounterNodeConfig,
      'ack' | 'catchUpMs' | 'hasToken' | 'delayMs' | 'routing' | 'speaksAjp' | 'library' | 'isPartitioned' | 'redisPort'
    > & { readonly each?: (name: string) => Pick<CounterNodeConfig, 'httpPort' | 'rebalance'> },
    joined?: CounterNodes,
  ): Promise<CounterNodes> {
    const { each = () => ({}), ...same } = options
    const group = joined === undefined ? newGroup() : joined.#group
    const shared = { ...group, others: (joined?.ports.length ?? 0) + names.length - 1, ...same }
    const program = fileURLToPath(new URL('counter-node.js', import.meta.url))
    const children = names.map(name =>
      fork(program, [JSON.stringify({ name, ...shared, ...each(name) } satisfies CounterNodeConfig)]),
    )
    try {
      return new CounterNodes(names, children, await Promise.all(children.map(ready)), group)
    } catch (error) {
      for (const child of children) child.kill('SIGKILL')
      throw error
    }
  }

  /** What all of them have counted, together. */
  async stats(): Promise<SessionHttpStats> {
    const all = (await this.#ask()).map(({ stats }) => stats)
    return all.reduce((sum, one) => {
      const entries = Object.entries(sum) as [keyof SessionHttpStats, number][]
      return Object.fromEntries(
        entries.map(([name, value]) => [name, value + (one[name] ?? 0)]),
      ) as unknown as SessionHttpStats
    })
  }

  /** How each of them moves clients, in the order of their names. */
  async rebalancing(): Promise<RebalanceStats[]> {
    return (await this.#ask()).flatMap(({ rebalance = [] }) => rebalance)
  }

  /** Keeps one busy, so that it has a third of its time for requests. */
  slow(name: string): void {
    this.#children[this.#names.indexOf(name)]?.send('slow' satisfies CounterNodeOrder)
  }

  #ask(): Promise<Stats[]> {
    return Promise.all(this.#children.map(statsOf))
  }

  /** Kills one, by its name, and waits for its end. */
  async kill(name: string): Promise<void> {
    const child = this.#children[this.#names.indexOf(name)] as ChildProcess
    const exit = once(child, 'exit')
    child.kill('SIGKILL')
    await exit
  }

  async stop(): Promise<void> {
    process.off('exit', this.#endsWithUs)
    const exits = this.#children.filter(isRunning).map(child => once(child, 'exit'))
    this.#kill()
    await Promise.all(exits)
  }

  #kill(): void {
    for (const child of this.#children) if (isRunning(child)) child.kill('SIGKILL')
  }
}

function isRunning({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode === null && signalCode === null
}

function ready(child: ChildProcess): Promise<Ready> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`Not ready within ${READY_WITHIN_MS} ms`)), READY_WITHIN_MS)
    child.once('message', (message: CounterNodeMessage) => {
      clearTimeout(timer)
      if (message.type === 'ready') resolve(message)
    })
    child.once('exit', (code, signal) => {
      clearTimeout(timer)
      reject(new Error(`A node ended with ${signal ?? code}`))
    })
  })
}

function statsOf(child: ChildProcess): Promise<Stats> {
  return new Promise(resolve => {
    const listen = (message: CounterNodeMessage): void => {
      // A node that lost the others for a moment says again that it is ready.
      if (message.type !== 'stats') return
      child.off('message', listen)
      resolve(message)
    }
    child.on('message', listen)
    child.send('stats' satisfies CounterNodeOrder)
  })
}

function newGroup(): Group {
  return {
    group: `counters-${randomBytes(6).toString('hex')}`,
    multicastPort: randomInt(...PORTS),
    secret: randomBytes(32).toString('hex'),
  }
}
