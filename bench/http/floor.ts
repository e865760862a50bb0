import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer, type TLSSocket } from 'node:tls'
import type { FastifyInstance, FastifyRequest } from 'fastify'

type Bag = Record<string, unknown>
type Visit = FastifyRequest & { session: Bag | null; sid: string; count: unknown }

const KEY = Buffer.alloc(32, 'the key of the floor')
const ID_LENGTH = 32

/**
 * The least that replicated sessions can do: send each change over TLS to all peers, wait for the first acknowledgement, and
 * name the write in a cookie. It has no membership, merge or repair, and knows that a request changes only `n`.
 */
export class Floor {
  readonly #sessions = new Map<string, Bag>()
  readonly #peers: TLSSocket[] = []
  /** The responses that wait, in the order of their writes. */
  readonly #waiting: (() => void)[] = []
  #confirmed = 0
  #unsent = ''

  constructor(app: FastifyInstance) {
    app.decorateRequest<unknown, string>('session', null).decorateRequest('sid', '').decorateRequest('count', 0)
    app.addHook('onRequest', (request, _reply, next) => {
      const visit = request as Visit
      visit.sid = request.headers.cookie?.slice(4, 4 + ID_LENGTH) ?? randomBytes(ID_LENGTH / 2).toString('hex')
      visit.session = this.#sessions.get(visit.sid) ?? {}
      visit.count = visit.session.n
      next()
    })
    app.addHook('onSend', (request, reply, payload, next) => {
      const { sid, session, count } = request as Visit
      if (session === null || session.n === count) return next(null, payload)
      if (count === undefined) {
        this.#sessions.set(sid, session)
        reply.header('set-cookie', `sid=${sid}`)
      }
      this.#send(sid, count === undefined ? session : { n: session.n })
      const number = this.#confirmed + this.#waiting.push(() => next(null, payload))
      reply.header('set-cookie', `seen=${number}~${hash('sha256', `secret ${number}`, 'base64url')}; Path=/; HttpOnly`)
    })
  }

  /** Returns the port for the peers. */
  async listen(): Promise<number> {
    const server = createServer({ pskCallback: () => KEY, noDelay: true }, socket => this.#receive(socket))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  }

  async dial(port: number): Promise<void> {
    const pskCallback = () => ({ psk: KEY, identity: 'floor' })
    const peer = connect({ host: '127.0.0.1', port, pskCallback, checkServerIdentity: () => undefined })
    await once(peer.setNoDelay(true), 'secureConnect')
    peer.on('error', () => {})
    peer.on('data', (counts: Buffer) => {
      const received = counts.readUInt32LE(counts.length - 4)
      for (; this.#confirmed < received; this.#confirmed++) this.#waiting.shift()?.()
    })
    this.#peers.push(peer)
  }

  #send(sid: string, change: Bag): void {
    if (this.#unsent === '') {
      setImmediate(() => {
        for (const peer of this.#peers) peer.write(this.#unsent, 'latin1')
        this.#unsent = ''
      })
    }
    this.#unsent += `${JSON.stringify([sid, change])}\n`
  }

  #receive(socket: TLSSocket): void {
    let rest = ''
    let received = 0
    socket.on('error', () => {})
    socket.setEncoding('latin1').on('data', text => {
      const lines = (rest + text).split('\n')
      rest = lines.pop() as string
      for (const line of lines) {
        const [sid, change] = JSON.parse(line) as [string, Bag]
        this.#sessions.set(sid, Object.assign(this.#sessions.get(sid) ?? {}, change))
      }
      received += lines.length
      const count = Buffer.allocUnsafe(4)
      count.writeUInt32LE(received)
      socket.write(count)
    })
  }
}
