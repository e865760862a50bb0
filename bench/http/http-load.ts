import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { serve, sharedNow } from '../harness/worker.js'

/** Orders to the load generator. */
export interface LoadOrders {
  /** Begins sessions, so many that connections share none; each belongs to one of the servers. */
  prepare(config: LoadConfig): Promise<{ cookies: number }>
  run(config: LoadRun): Promise<LoadResult>
  /** Closes the connections. */
  close(): void
}

/** The servers to ask, and how many connections and sessions to use. */
export interface LoadConfig {
  readonly ports: readonly number[]
  readonly connections: number
  readonly sessions: number
}

/** What to ask for. */
export interface LoadRun {
  /** `/mixed`: every fifth request is a `/write`, the others are `/read`. */
  readonly path: string
  readonly requests: number
  /** So many requests per second, all connections together. Default: as many as the servers answer. */
  readonly rate?: number | undefined
  /** Whether each request of a client goes to the next server. Default: all go to one. */
  readonly hops?: boolean
}

/** One run. */
export interface LoadResult {
  readonly elapsedMs: number
  /** Answers with another status than 200, or with a wrong count. */
  readonly wrong: number
  /** Waits, ascending, in milliseconds. */
  readonly waits: readonly number[]
}

/** One client with its session. */
interface Client {
  requests: Map<string, Buffer>
  cookies: Map<string, string>
  count: number
}

interface Answer {
  readonly status: number
  readonly head: string
  readonly body: string
}

const WRITES_EVERY = 5
const READ = Buffer.alloc(65_536)
const HEAD_END = '\r\n\r\n'

/** One keep-alive connection and the clients that take turns on it. It parses the bytes itself, to use little CPU. */
class Connection {
  readonly clients: readonly Client[]
  readonly #port: number
  readonly #socket: Socket
  #text = ''
  #answered: (answer: Answer) => void = () => {}
  #failed: (error: Error) => void = () => {}

  constructor(port: number, clients: readonly Client[]) {
    this.clients = clients
    this.#port = port
    const callback = (length: number): boolean => {
      this.#read(READ.toString('latin1', 0, length))
      return true
    }
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true, onread: { buffer: READ, callback } })
    this.#socket.on('error', error => this.#failed(error))
    this.#socket.on('close', () => this.#failed(new Error('The server closed the connection')))
  }

  close(): void {
    this.#socket.destroy()
  }

  async ask(client: Client, path: string): Promise<Answer> {
    let request = client.requests.get(path)
    if (request === undefined) {
      const cookie = [...client.cookies].map(([name, value]) => `${name}=${value}`).join('; ')
      const lines = [
        `GET ${path} HTTP/1.1`,
        `Host: 127.0.0.1:${this.#port}`,
        'Sec-Fetch-Site: same-origin',
        ...(cookie ? [`Cookie: ${cookie}`] : []),
      ]
      client.requests.set(path, (request = Buffer.from(lines.join('\r\n') + HEAD_END)))
    }
    if (this.#socket.destroyed) throw new Error('The server has closed the connection')
    return new Promise((resolve, reject) => {
      this.#answered = resolve
      this.#failed = reject
      this.#socket.write(request)
    })
  }

  #read(text: string): void {
    this.#text += text
    const headEnd = this.#text.indexOf(HEAD_END)
    if (headEnd < 0) return
    const head = this.#text.slice(0, headEnd)
    const length = /\r\ncontent-length: (\d+)/i.exec(head)?.[1]
    if (length === undefined) return this.#failed(new Error(`An answer without a length: ${head.slice(0, 200)}`))
    const end = headEnd + HEAD_END.length + Number(length)
    if (this.#text.length < end) return
    const body = this.#text.slice(headEnd + HEAD_END.length, end)
    this.#text = this.#text.slice(end)
    this.#answered({ status: Number(head.slice(9, 12)), head, body })
  }
}

let connections: Connection[] = []
let allPorts: readonly number[] = []

serve<LoadOrders>({
  async prepare({ ports, connections: count, sessions }) {
    allPorts = ports
    connections = Array.from({ length: count }, (_, index) => {
      const clients = Array.from({ length: Math.ceil(sessions / count) }, () => newClient())
      return new Connection(ports[index % ports.length] as number, clients)
    })
    await Promise.all(connections.map(connection => begin(connection)))
    return { cookies: connections.flatMap(({ clients }) => clients).filter(({ cookies }) => cookies.size > 0).length }
  },
  async run({ path, requests, rate, hops }) {
    const waits: number[] = []
    let wrong = 0
    let begun = 0
    const startedAt = sharedNow()
    await Promise.all(
      connections.map(async connection => {
        const { clients } = connection
        const ways = hops ? allPorts.map(port => new Connection(port, [])) : []
        for (let turn = 0; begun < requests; turn++) {
          const number = begun++
          if (rate !== undefined) await delay(startedAt + (number * 1_000) / rate - sharedNow())
          const client = clients[turn % clients.length] as Client
          const asked = path !== '/mixed' ? path : number % WRITES_EVERY === 0 ? '/write' : '/read'
          const askedAt = performance.now()
          const answer = await (ways[client.count % ways.length] ?? connection).ask(client, asked)
          if (hops) keepCookies(client, answer.head)
          waits.push(performance.now() - askedAt)
          if (!isRight(client, asked, answer)) wrong++
        }
        for (const way of ways) way.close()
      }),
    )
    return { elapsedMs: sharedNow() - startedAt, wrong, waits: waits.sort((a, b) => a - b) }
  },
  close() {
    for (const connection of connections) connection.close()
    connections = []
  },
})

function newClient(): Client {
  return { requests: new Map(), cookies: new Map(), count: 0 }
}

/** Every client gets its session, and a second request so that all cookies are there. */
async function begin(connection: Connection): Promise<void> {
  for (const client of connection.clients) {
    for (const path of ['/begin', '/read']) {
      const { status, head } = await connection.ask(client, path)
      if (status !== 200) throw new Error(`${path} answered ${status}`)
      keepCookies(client, head)
    }
  }
}

function keepCookies(client: Client, head: string): void {
  for (const [, cookie = ''] of head.matchAll(/\r\nset-cookie: ([^;\r]+)/gi)) {
    const cut = cookie.indexOf('=')
    client.cookies.set(cookie.slice(0, cut), cookie.slice(cut + 1))
  }
  client.requests.clear()
}

/** Checks an answer. With sessions, each write must have raised the count. */
function isRight(client: Client, path: string, { status, body }: Answer): boolean {
  if (status !== 200) return false
  if (client.cookies.size === 0) return true
  if (path === '/write') client.count++
  return body === `{"n":${client.count}}`
}
