/**
 * Replaces the three servers of a site with `backup` again and again without a pause, so that partitions move all the time:
 * `replacements.js [COUNT]`. Meanwhile, browsers and API clients log in, write and log out on changing servers. Each response is checked.
 */
import assert from 'node:assert/strict'
import { Agent } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { BROWSER } from '../helpers/http-client.js'
import { Pods } from './pods.js'
import { ask } from './visitors.js'

const REPLACEMENTS = Number(process.argv[2] ?? 15)
const SERVERS = 3
const CLIENTS = 40
const PAUSE_MS = 50
/** The ids of 2,000 sessions that nobody uses. They make each move take a while. */
const BATCHES = Array.from({ length: 20 }, (_, batch) => Array.from({ length: 100 }, (_, at) => `idle-${batch}-${at}`))

const pods = new Pods()
const agent = new Agent({ keepAlive: true })
const counts = { responses: 0, logouts: 0 }
const faults: string[] = []
let isReplacing = true

/** A browser, or an API client that keeps only the session cookie. */
class Client {
  readonly #name: string
  readonly #isBrowser: boolean
  readonly #jar = new Map<string, string>()
  #turn = 0
  /** For the message of a fault. */
  #previous = ''

  constructor(index: number) {
    this.#isBrowser = index % 2 === 0
    this.#name = `${this.#isBrowser ? 'browser' : 'api'}${index}`
    this.#turn = index
  }

  /** After a wrong response, it begins again without cookies. */
  async run(): Promise<void> {
    for (let round = 0; isReplacing; round++) {
      await this.#useSession(1 + (round % 8)).catch((error: Error) => {
        faults.push(error.message)
        this.#jar.clear()
      })
      await delay(PAUSE_MS)
    }
  }

  async #useSession(writes: number): Promise<void> {
    await this.#expect(`login/${this.#name}`, 'done')
    await this.#expect('user', this.#name)
    for (let visit = 1; visit <= writes; visit++) {
      await delay(PAUSE_MS)
      await this.#expect('', `visit ${visit}`)
    }
    const copy = this.#jar.get('connect.sid')!
    await this.#expect('logout', 'done')
    const replies = await Promise.all(
      [...pods.ready].map(([name, url]) => ask(`${url}user`, copy, agent).then(reply => ({ name, ...reply }))),
    )
    counts.logouts++
    for (const { name, status, text } of replies)
      if (status !== 200 || text !== 'nobody')
        throw new Error(`${name} responds to a logged-out cookie with ${status} ${text}`)
  }

  async #expect(path: string, expected: string): Promise<void> {
    const [name, url] = [...pods.ready][this.#turn++ % pods.ready.size]!
    const cookie = [...this.#jar.values()].join('; ')
    const startMs = performance.now()
    const { status, text, cookies } = await ask(url + path, cookie, agent, undefined, this.#isBrowser ? BROWSER : {})
    counts.responses++
    for (const [pair = ''] of cookies.map(line => line.split(';'))) {
      const [key = '', value] = pair.split('=')
      if (value === '') this.#jar.delete(key)
      else if (this.#isBrowser || key === 'connect.sid') this.#jar.set(key, pair)
    }
    const timing = `${Math.round(performance.now() - startMs)} ms on ${name}`
    if (status !== 200 || text !== expected) {
      const times = `It took ${timing}, and the request before it ${this.#previous}`
      throw new Error(`${this.#name} expects "${expected}" for /${path}, but gets ${status} ${text}. ${times}`)
    }
    this.#previous = timing
  }
}

const oldest = () => [...pods.workers.values()][0]!
await Promise.all(Array.from({ length: SERVERS }, (_, at) => pods.start(`web${at}`)))
for (const ids of BATCHES) await oldest().ask('create', ids)

const clients = Array.from({ length: CLIENTS }, (_, index) => new Client(index).run())
// As in Kubernetes, an old server stops when a new one is ready, and the next one starts while the old one still drains.
const stops: Promise<void>[] = []
for (let at = 0; at < REPLACEMENTS; at++) {
  await pods.start(`web${at + SERVERS}`)
  stops.push(pods.stop(`web${at}`))
  // That bounds the number of processes.
  await stops.at(-SERVERS)
}
await Promise.all(stops)
isReplacing = false
await Promise.all(clients)

await oldest().ask('settle', null)
let idle = 0
for (const ids of BATCHES) idle += await oldest().ask('count', ids)
console.log(`${REPLACEMENTS} replacements, ${faults.length} faults`, counts)
const losses = pods.warnings.filter(text => /DATA_LOST|without a graceful/.test(text))
assert.deepEqual({ faults: faults.slice(0, 20), idle, losses }, { faults: [], idle: BATCHES.flat().length, losses: [] })
assert(counts.logouts > CLIENTS, 'The clients have hardly run')
process.exit()
