import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** Stands between members and a server, and can cut them off. It counts what passes. */
export class Gate {
  /** Bytes to the server, and back. */
  readonly bytes: [number, number] = [0, 0]
  readonly port: number
  /** The port to which new connections lead. */
  target: number
  /** Limits the speed towards the server. 0: no limit. */
  bytesPerMs = 0
  /** Delays the bytes in each direction. Do not lower it while some are on their way. */
  delayMs = 0
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #isShut = false
  /** Connections over which nothing passes any more. */
  readonly #dead = new Set<Socket>()

  private constructor(server: Server, target: number) {
    this.target = target
    this.#server = server
    this.port = (server.address() as AddressInfo).port
    server.on('connection', near => {
      if (this.#isShut) return near.destroy()
      const far = connect(this.target, '127.0.0.1')
      this.#join(near, far, 0)
      this.#join(far, near, 1)
    })
  }

  static async to(target: number): Promise<Gate> {
    const server = createServer()
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return new Gate(server, target)
  }

  get connections(): number {
    return this.#sockets.size / 2
  }

  /** Ends all connections, and refuses new ones. */
  shut(): void {
    this.#isShut = true
    for (const socket of this.#sockets) socket.destroy()
  }

  /** From now on, the connections carry nothing, and do not end either. New ones work. `ports`: as the server sees them. */
  swallow(ports?: readonly number[]): void {
    for (const socket of this.#sockets) if (ports?.includes(socket.localPort ?? 0) !== false) this.#dead.add(socket)
  }

  open(): void {
    this.#isShut = false
  }

  close(): void {
    this.shut()
    this.#server.close()
  }

  #join(from: Socket, to: Socket, way: 0 | 1): void {
    this.#sockets.add(from)
    from.setNoDelay(true)
    from.on('error', () => {})
    from.on('data', data => {
      if (this.#dead.has(from)) return
      this.bytes[way] += data.length
      this.#later(() => to.write(data))
      if (way === 1 || this.bytesPerMs === 0) return
      from.pause()
      setTimeout(() => from.resume(), data.length / this.bytesPerMs)
    })
    from.on('close', () => {
      this.#sockets.delete(from)
      this.#later(() => to.destroy())
    })
  }

  #later(run: () => void): void {
    if (this.delayMs === 0) run()
    else setTimeout(run, this.delayMs)
  }
}
