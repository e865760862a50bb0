import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { ServerProcess } from '../../examples/tomcat/server-process.js'
import { SimRandom } from '../../lib/testing/sim-random.js'
import { SEED } from '../helpers/seed.js'

const PAUSE_MS_MAX = 1_000
/** Of so many requests one logs in, one logs out, and one leaves the session for the check at the end. */
const STEPS = 20
const agent = new Agent({ keepAlive: true, timeout: 3_000 })

/** What the responses have confirmed about a session. */
export interface Known {
  fullId: string
  /** Each write has an attribute of its own, so that no later write hides its loss. */
  readonly values: Map<string, string>
  hasEnded: boolean
  /** A request of it has failed, so its last change may have reached only some members. */
  failedPath?: string
}

type Target = Pick<ServerProcess, 'name' | 'httpPort' | 'prefix'>

/** Clients that each send one request at a time, and compare every response with what was confirmed before. */
export class Clients {
  readonly sessions: Known[] = []
  /** By the name of the target. */
  readonly confirmed: Map<string, number> = new Map()
  readonly lost: string[] = []
  readonly undone: string[] = []
  #started = 0

  /** Runs one client. */
  async run(targets: readonly Target[], signal: AbortSignal): Promise<void> {
    const random = new SimRandom(`${SEED} ${this.#started++}`)
    while (!signal.aborted) {
      const known: Known = { fullId: '', values: new Map(), hasEnded: false }
      this.sessions.push(known)
      while (!signal.aborted && !known.hasEnded && known.failedPath === undefined) {
        await delay(random.between(0, PAUSE_MS_MAX))
        const step = known.fullId === '' ? STEPS : random.between(0, STEPS - 1)
        if (step === 0) break
        await this.#change(random.pick(targets), known, step)
      }
    }
  }

  /** Reads a session, and notes what is wrong with it. */
  async check(target: Target, known: Known): Promise<void> {
    this.#compare(target, known, await ask(target, '/show', known))
  }

  async #change(target: Target, known: Known, step: number): Promise<void> {
    const { values } = known
    const isLogin = step === 2 && !values.has('_user')
    const [name, value] = isLogin ? ['_user', 'ann'] : [`w${values.size}`, target.name]
    const path = step === 1 ? '/end' : isLogin ? '/login' : `/set?name=${name}&value=${value}`
    const shown = await ask(target, path, known).catch(() => undefined)
    if (shown === undefined) return void (known.failedPath = path)
    if (path === '/end') known.hasEnded = true
    else values.set(name, value)
    this.confirmed.set(target.name, (this.confirmed.get(target.name) ?? 0) + 1)
    this.#compare(target, known, shown)
  }

  #compare({ name }: Target, { fullId, values, hasEnded }: Known, shown: string): void {
    const missing = [...values].map(pair => pair.join('=')).filter(line => !shown.includes(line))
    if (hasEnded && shown !== '') this.undone.push(`${name} still has ${fullId}`)
    if (!hasEnded && missing.length > 0)
      this.lost.push(`${name} lacks ${missing} of ${values.size} in ${fullId} after ${process.uptime().toFixed(1)} s`)
  }
}

/** By POST, which mod_jk does not repeat. */
async function ask({ name, httpPort: port, prefix }: Target, path: string, known: Known): Promise<string> {
  const headers = known.fullId === '' ? {} : { cookie: `JSESSIONID=${known.fullId}` }
  const sent = request({ host: '127.0.0.1', port, path: prefix + path, method: 'POST', headers, agent })
  const [response] = (await once(sent.on('error', () => {}).end(), 'response')) as [IncomingMessage]
  const shown = await text(response)
  if (response.statusCode !== 200) throw new Error(`${name} answers ${path} with ${response.statusCode}: ${shown}`)
  for (const cookie of response.headers['set-cookie'] ?? [])
    known.fullId = /^JSESSIONID=([^;]+)/.exec(cookie)?.[1] ?? known.fullId
  return shown
}
