import { Agent, createServer, get, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { createProxyServer } from 'httpxy'
import { ATTEMPTS_HEADER, GAVE_UP_HEADER, ROUTE_COOKIE, type Target } from './protocol.js'

const BODY_BYTES_MAX = 65_536
const PROXY_TIMEOUT_MS = Number(process.argv[2])
/** The dashboard's requests need this long, because its member gives the others three seconds to respond. */
const ADMIN_TIMEOUT_MS = Math.max(4_000, PROXY_TIMEOUT_MS)
const REFUSED_PAUSE_MS = 500
const SILENT_PAUSE_MS = 3_000
const CHECK_MS = 500
const ROUTE = new RegExp(`(?:^|;\\s*)${ROUTE_COOKIE}=([\\w-]+)`)

/** A sticky balancer: the route cookie's node first, any other node if that one does not answer. */
class Balancer {
  readonly #proxy = createProxyServer({
    agent: new Agent({ keepAlive: true, maxSockets: 256 }),
  })
  readonly #pausedUntil = new Map<string, number>()
  readonly #unready = new Set<string>()
  #targets: readonly Target[] = []
  #turn = 0

  /** From now on, these are the servers. */
  use(targets: readonly Target[]): void {
    this.#targets = targets
    this.#pausedUntil.clear()
    this.#unready.clear()
  }

  /** Passes a request to a node. If that node does not answer, the balancer tries the next one. */
  async serve(req: IncomingMessage, res: ServerResponse): Promise<void> {
    const proxyTimeout = req.url?.startsWith('/api/') ? ADMIN_TIMEOUT_MS : PROXY_TIMEOUT_MS
    const body = await readBody(req)
    if (!body) return answer(res, 413, { error: 'too large' })
    const tried: string[] = []
    for (let target = this.#choose(req, tried); target; target = this.#choose(req, tried)) {
      tried.push(target.name)
      res.setHeader(ATTEMPTS_HEADER, tried.length)
      try {
        const address = `http://127.0.0.1:${target.port}`
        await this.#proxy.web(req, res, { target: address, buffer: Readable.from([body]), proxyTimeout })
        return
      } catch (error) {
        const refused = (error as NodeJS.ErrnoException).code === 'ECONNREFUSED'
        this.#pausedUntil.set(target.name, Date.now() + (refused ? REFUSED_PAUSE_MS : SILENT_PAUSE_MS))
        if (res.headersSent || res.destroyed) return void res.destroy()
      }
    }
    res.setHeader(GAVE_UP_HEADER, '1')
    answer(res, 503, { error: 'no server answers' })
  }

  /** Asks `/ready` of every server. A server that does not answer 200 gets no requests until it does. */
  check(): void {
    for (const { name, port } of this.#targets) {
      const question = get({ host: '127.0.0.1', port, path: '/ready', agent: false, timeout: CHECK_MS }, answer => {
        answer.resume()
        if (answer.statusCode === 200) this.#unready.delete(name)
        else this.#unready.add(name)
      })
      question.on('timeout', () => question.destroy())
      // The next request to this server will fail and show that it is down.
      question.on('error', () => {})
    }
  }

  #choose(req: IncomingMessage, tried: readonly string[]): Target | undefined {
    const left = this.#targets.filter(target => !tried.includes(target.name))
    const awake = left.filter(
      ({ name }) => !this.#unready.has(name) && (this.#pausedUntil.get(name) ?? 0) <= Date.now(),
    )
    const route = ROUTE.exec(req.headers.cookie ?? '')?.[1]
    const sticky = awake.find(target => target.name === route)
    if (sticky) return sticky
    const candidates = awake.length > 0 ? awake : left
    return candidates[this.#turn++ % Math.max(1, candidates.length)]
  }
}

async function readBody(req: IncomingMessage): Promise<Buffer | undefined> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of req as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > BODY_BYTES_MAX) return undefined
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

function answer(res: ServerResponse, status: number, value: unknown): void {
  res.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value))
}

const balancer = new Balancer()
setInterval(() => balancer.check(), CHECK_MS)
process.on('message', (targets: readonly Target[]) => balancer.use(targets))
process.on('disconnect', () => process.exit(0))
process.on('SIGINT', () => {})
const server = createServer((req, res) => {
  balancer.serve(req, res).catch(() => res.destroy())
})
// Clients close idle connections earlier. If the balancer closed one first, a request on it could be lost.
server.keepAliveTimeout = 65_000
// The main process waits for the port.
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port))
