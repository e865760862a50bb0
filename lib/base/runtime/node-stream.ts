import { Buffer } from 'node:buffer'
import { once } from 'node:events'
import { type AddressInfo, createServer, type OnReadOpts, Socket, type SocketConstructorOpts } from 'node:net'
import { warn } from '../warnings.js'
import { withoutContext } from './no-context.js'
import { NodeClock } from './node-clock.js'
import type { Endpoint, Listener, Stream, StreamEnd, StreamHandlers } from './runtime.js'
import { TimeLimit } from './time-limit.js'

/**
 * All sockets are read into this memory, one after the other. Otherwise Node allocates 64 KiB for each read, and the
 * garbage collector runs much more often.
 */
const READ: Buffer = Buffer.allocUnsafeSlow(131_072)

const ENDS: { readonly [code: string]: StreamEnd } = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  ETIMEDOUT: 'timeout',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  EADDRNOTAVAIL: 'unreachable',
  EACCES: 'unreachable',
  ENOTFOUND: 'unreachable',
  EAI_AGAIN: 'unreachable',
}

/** A TCP or TLS socket as a stream. */
export class NodeStream implements Stream {
  readonly remote: Endpoint
  readonly #socket: Socket
  #handlers: StreamHandlers | undefined
  #opened: boolean
  #end: StreamEnd | undefined

  /** `open` makes the socket. It is read into the memory given. */
  constructor(open: (onread: OnReadOpts) => Socket, remote: Endpoint, opened: boolean) {
    this.#socket = withoutContext(open, { buffer: READ, callback: length => this.#read(length) })
    this.remote = remote
    this.#opened = opened
    this.#socket.unref()
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  attach(handlers: StreamHandlers, timeoutMs?: number): void {
    const socket = this.#socket
    this.#handlers = handlers
    const timer =
      timeoutMs === undefined ? undefined : new TimeLimit(new NodeClock(), timeoutMs, () => this.#close('timeout'))
    socket.on('connect', () => {
      timer?.cancel()
      if (this.#end !== undefined) return
      this.#opened = true
      handlers.opened?.()
    })
    // Never called if the socket reads into our own memory, but this listener makes the socket flow.
    socket.on('data', bytes => {
      if (this.#end === undefined) handlers.data(bytes as Buffer)
    })
    socket.on('drain', () => {
      if (this.#end === undefined) handlers.drain?.()
    })
    socket.on('end', () => this.#close('end'))
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EMFILE' || error.code === 'ENFILE') warnOfOpenFiles(error.code, this.remote)
      this.#end ??= ENDS[error.code ?? ''] ?? otherEnd(error, this.#opened)
    })
    socket.on('close', () => {
      timer?.cancel()
      handlers.closed((this.#end ??= 'reset'))
    })
  }

  write(bytes: Uint8Array): boolean {
    if (this.#end !== undefined || this.#socket.writableEnded) return false
    this.#socket.write(bytes)
    return this.#takesMore()
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    const socket = this.#socket
    if (this.#end !== undefined || socket.writableEnded) return false
    socket.cork()
    for (const piece of pieces) socket.write(piece)
    socket.uncork()
    return this.#takesMore()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#close('local')
  }

  reset(): void {
    this.#end ??= 'local'
    if ('encrypted' in this.#socket) this.#socket.destroy()
    else this.#socket.resetAndDestroy()
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  #read(length: number): boolean {
    const handlers = this.#handlers
    const bytes = READ.subarray(0, length)
    if (this.#end === undefined) handlers?.data(handlers.borrows === true ? bytes : Buffer.from(bytes))
    return true
  }

  /** `Socket.write` returns false for every large piece, even if the system took it at once. */
  #takesMore(): boolean {
    return this.#socket.writableLength < this.#socket.writableHighWaterMark
  }

  #close(end: StreamEnd): void {
    this.#end ??= end
    this.#socket.destroy()
  }
}

/** Warns once. Otherwise the user would only see that healthy members do not respond. */
function warnOfOpenFiles(code: string, { host, port }: Endpoint): void {
  warn(
    'TRIBELINE_OPEN_FILES',
    `This process cannot connect to ${host}:${port}, because it has too many open files (${code}). Raise its limit (ulimit -Hn). ` +
      'It needs up to 10 sockets for each other member, besides those of the application',
  )
}

function otherEnd({ code = '' }: NodeJS.ErrnoException, opened: boolean): StreamEnd {
  if (/^(EPROTO$|ERR_SSL|ERR_TLS|CERT_)|CERT/.test(code)) return 'untrusted'
  return opened ? 'reset' : 'unreachable'
}

/**
 * A new socket for an accepted connection, which reads into the given memory. `createServer` has no option for that, so the
 * handle is taken out of the accepted socket. If it is not Node's kind of handle, as in Bun, the accepted socket is used as it is.
 */
export function readInto(onread: OnReadOpts, accepted: Socket): Socket {
  const owner = accepted as unknown as { _handle?: { useUserBuffer?: unknown } | null }
  const handle = owner._handle
  if (handle?.useUserBuffer === undefined) return accepted.resume()
  owner._handle = null
  accepted.destroy()
  return new Socket({ handle, onread } as unknown as SocketConstructorOpts)
}

/** The fields by which a socket knows the memory that it reads into. Their names are Node's own. */
const READ_FIELDS = /^kBuffer/

/**
 * Has an accepted TLS socket read into the given memory, for which Node has no option either. Values of 16 KiB then need about a
 * third less CPU. If a later Node works otherwise, the socket reads into new memory each time.
 */
export function readSecuredInto(onread: OnReadOpts, accepted: Socket): Socket {
  const { _handle: handle } = accepted as unknown as { readonly _handle?: { useUserBuffer?(buffer: Uint8Array): void } }
  const model = new Socket({ onread } as SocketConstructorOpts)
  const fields = Object.getOwnPropertySymbols(model).filter(({ description = '' }) => READ_FIELDS.test(description))
  if (handle?.useUserBuffer === undefined || fields.length === 0) return accepted
  for (const field of fields) Object.assign(accepted, { [field]: Reflect.get(model, field) })
  handle.useUserBuffer(onread.buffer as Uint8Array)
  return accepted
}

/** Where an accepted socket comes from. An IPv4 address in the form of IPv6 is turned back. */
export function remoteOf({ remoteAddress = '', remotePort = 0 }: Socket): Endpoint {
  return { host: remoteAddress.replace(/^::ffff:/, ''), port: remotePort }
}

/** Listens on an endpoint. Sockets are paused when they are handed over. */
export async function serve(
  { host, port }: Endpoint,
  isShared: boolean,
  accepted: (socket: Socket) => void,
): Promise<Listener> {
  // If the other end disappears silently, keep-alive ends the connection.
  const options = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000, pauseOnConnect: true }
  const server = createServer(options, accepted)
  server.listen({ host, port, exclusive: !isShared })
  await once(server, 'listening')
  server.on('error', () => {})
  const bound = server.address() as AddressInfo
  return {
    endpoint: { host: bound.address, port: bound.port },
    unref: () => void server.unref(),
    close: () => void server.close(),
  }
}
