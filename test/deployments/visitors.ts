import assert from 'node:assert/strict'
import { Agent, get } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { mapLimited } from '../../lib/base/collections/map-limited.js'

const TRAFFIC_MS_MAX = 240_000

interface Reply {
  /** 0: the connection failed, and `text` says why. */
  readonly status: number
  readonly text: string
  readonly cookies: readonly string[]
}

/** Never rejects. Without an agent, the request has a connection of its own. */
export function ask(
  url: string,
  cookie = '',
  agent: Agent | false = false,
  timeoutMs = 60_000,
  headers: object = {},
): Promise<Reply> {
  return new Promise(resolve => {
    const fail = ({ message }: Error): void => resolve({ status: 0, text: message, cookies: [] })
    get(url, { agent, headers: { ...headers, cookie }, signal: AbortSignal.timeout(timeoutMs) }, response => {
      const { statusCode: status = 0, headers } = response
      response
        .toArray()
        .then(parts => resolve({ status, text: parts.join(''), cookies: headers['set-cookie'] ?? [] }), fail)
    }).on('error', fail)
  })
}

/** Browsers on a site that responds with `visit N`, counted in the session. */
export class Visitors {
  /** Requests that did not get status 200. */
  readonly failures: string[] = []
  readonly #all: { readonly jar: Map<string, string>; visits: number }[]
  readonly #url: () => string
  #lost = 0

  /** `url` plays the load balancer. */
  constructor(count: number, url: () => string) {
    this.#all = Array.from({ length: count }, () => ({ jar: new Map(), visits: 0 }))
    this.#url = url
  }

  /** Each visitor asks once. Throws if one has ever lost its session or an acknowledged change. */
  async visitAll(): Promise<void> {
    const agent = new Agent({ keepAlive: true })
    const before = this.failures.length
    await mapLimited([...this.#all.keys()], index => this.#visit(index, agent))
    agent.destroy()
    assert.equal(this.#lost, 0, `${this.#lost} of ${this.#all.length} visitors lost their session`)
    assert.deepEqual(this.failures.slice(before, before + 5), [])
  }

  /** Some visitors keep asking while `run` runs. Returns the number of their requests. */
  async during(run: () => Promise<unknown>): Promise<number> {
    let untilMs = performance.now() + TRAFFIC_MS_MAX
    let requests = 0
    const clients = [0, 1, 2, 3].map(async first => {
      for (let index = first; performance.now() < untilMs; index += 4, requests++) {
        await this.#visit(index % this.#all.length, false)
        await delay(50)
      }
    })
    await run().finally(() => (untilMs = 0))
    await Promise.all(clients)
    return requests
  }

  async #visit(index: number, agent: Agent | false): Promise<void> {
    const visitor = this.#all[index]!
    const { status, text, cookies } = await ask(this.#url(), [...visitor.jar.values()].join('; '), agent)
    for (const [pair = ''] of cookies.map(line => line.split(';'))) {
      const [name = '', value] = pair.split('=')
      // The cookie of a recent login lasts a minute, and would hide a loss behind status 503.
      if (value === '' || name === 'tribeline_seen.id') visitor.jar.delete(name)
      else visitor.jar.set(name, pair)
    }
    if (status !== 200) return void this.failures.push(`${status} ${text}`)
    const visits = Number(/visit (\d+)/.exec(text)?.[1])
    if (!(visits > visitor.visits)) this.#lost++
    visitor.visits = visits
  }
}
