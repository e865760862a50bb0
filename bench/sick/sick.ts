import { Agent } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { type Bench, median, medianRows, type Row } from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { Worker } from '../harness/worker.js'
import { type Action, Browser } from '../http/site-browsers.js'
import type { Role, SickOrders } from './sick-member.js'

const INCIDENTS = ['none', 'killed', 'stopped', 'busy'] as const
const CALLS = { read: 'read', write: 'write', login: 'login', set: 'cache write', hit: 'exact hit' } as const
/** A visit begins this often. It is no divisor of a second, so the visits meet each phase of a busy member. */
const VISIT_MS = 130

interface SetUp {
  /** The number of healthy servers. Default 2. */
  readonly healthy?: number
  readonly all?: Role
  readonly sick?: Role
  readonly inThread?: true
}

/** The first has all incidents. The others have a busy process. */
const SET_UPS: Record<string, SetUp> = {
  'three members': {},
  'two members': { healthy: 1 },
  backup: { all: { sessions: { manager: 'backup' } } },
  'backup, 2 copies': { all: { sessions: { manager: 'backup', backupCopies: 2 } } },
  'job in a member without stores': { sick: { hasStores: false } },
  'job in a client': { sick: { mode: 'client' } },
  'job in a thread': { inThread: true },
}

/** What the visitors of the healthy members notice of a sick one. */
export const sick: Bench = {
  name: 'sick',
  title: 'One sick member',
  describe:
    'One process is killed, stopped, or computes for 800 ms of each second. Only the others get requests, and each write is read ' +
    'back on the next of them. The figures are the median and the longest call during the incident.',
  measures: [
    ...Object.entries(CALLS).flatMap(([key, title]) => [
      { key, title, unit: 'ms', better: 'less' } as const,
      { key: `${key}Max`, title: 'longest', unit: 'ms', better: 'less' } as const,
    ]),
    { key: 'faults', title: 'failed or wrong', unit: '', better: 'less' },
  ],
  async run(options) {
    const incidents = options.pick('incident', INCIDENTS) ?? INCIDENTS
    const cases = Object.keys(SET_UPS).flatMap((setUp, at) =>
      incidents.filter(incident => at === 0 || incident === 'busy').map(incident => [setUp, incident] as const),
    )
    const rows: Row[] = []
    for (let pass = 0; pass < options.passes; pass++) {
      for (const [setUp, incident] of options.quick ? cases.slice(0, 1) : cases) {
        options.progress(`sick: ${setUp}, ${incident}`)
        const values = await measure(SET_UPS[setUp]!, incident, options.quick ? 1 : 8)
        rows.push({ labels: { 'set-up': setUp, incident }, values })
      }
    }
    return { rows: medianRows(rows) }
  },
}

async function measure(setUp: SetUp, incident: (typeof INCIDENTS)[number], seconds: number): Promise<Row['values']> {
  const { healthy = 2, all, sick: role, inThread = false } = setUp
  const group = loopbackGroup(healthy + 1, 'static')
  const workers = Array.from({ length: healthy + 1 }, () => new Worker<SickOrders>('sick/sick-member.js'))
  const victim = workers[healthy]!
  const agent = new Agent({ keepAlive: true })
  try {
    const ports = await Promise.all(
      workers.map((one, at) => one.ask('open', { name: `node${at}`, group, ...all, ...(one === victim && role) })),
    )
    const site = new Site(workers.slice(0, healthy), ports, agent)
    const browsers = Array.from({ length: (seconds * 1_000) / VISIT_MS }, (_, at) => new Browser(`user${at}`))
    await delay(2_000)
    // This also logs them in, and has the code compiled.
    for (const [at, browser] of browsers.entries()) await site.visit(at, browser, ['login'])
    site.reset()
    if (incident === 'killed') victim.kill()
    else if (incident === 'stopped') process.kill(victim.pid, 'SIGSTOP')
    else if (incident === 'busy') victim.ask('work', { seconds, inThread }).catch(() => {})
    const actions = ['read', 'write', 'read', 'login', 'read'] as const
    await Promise.all(browsers.map((browser, at) => delay(at * VISIT_MS).then(() => site.visit(at, browser, actions))))
    return site.values()
  } finally {
    agent.destroy()
    for (const worker of workers) worker.kill()
  }
}

/** Makes calls on the healthy servers in turn, and keeps their durations. */
class Site {
  readonly #servers: readonly Worker<SickOrders>[]
  readonly #ports: readonly number[]
  readonly #agent: Agent
  #samples: { readonly call: string; readonly ms: number; readonly isRight: boolean }[] = []
  #keys = 0

  constructor(servers: readonly Worker<SickOrders>[], ports: readonly number[], agent: Agent) {
    this.#servers = servers
    this.#ports = ports
    this.#agent = agent
  }

  reset(): void {
    this.#samples = []
  }

  async visit(turn: number, browser: Browser, actions: readonly Action[]): Promise<void> {
    const { length } = this.#servers
    const [first, next] = [this.#servers[turn % length]!, this.#servers[(turn + 1) % length]!]
    const key = `key${this.#keys++}`
    const browse = async (): Promise<void> => {
      for (const [at, action] of actions.entries()) {
        // Only a login that changes the user waits for long.
        if (action === 'login') browser.user += '+'
        const sent = browser.send(action, this.#ports[(turn + at) % length]!, this.#agent, true)
        await this.#note(action, sent, ({ isRight }) => isRight)
      }
    }
    const cache = async (): Promise<void> => {
      await this.#note('set', first.ask('set', key), () => true)
      await this.#note('get', next.ask('get', key), value => value === key)
    }
    await Promise.all([browse(), cache(), this.#note('hit', first.ask('hit', key), count => count === 1)])
  }

  values(): Row['values'] {
    const values = Object.keys(CALLS).flatMap(name => {
      const all = this.#samples.flatMap(({ call, ms }) => (call === name ? ms : []))
      return [[name, median(all)] as const, [`${name}Max`, Math.max(...all)] as const]
    })
    return { ...Object.fromEntries(values), faults: this.#samples.filter(({ isRight }) => !isRight).length }
  }

  async #note<T>(call: string, result: Promise<T>, check: (value: T) => boolean): Promise<void> {
    const startMs = performance.now()
    const isRight = await result.then(check, () => false)
    this.#samples.push({ call, ms: performance.now() - startMs, isRight })
  }
}
