import type { Buffer } from 'node:buffer'
import { X509Certificate } from 'node:crypto'
import type { OnReadOpts, Socket } from 'node:net'
import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  createServer,
  type SecureContextOptions,
  type Server,
  TLSSocket,
} from 'node:tls'
import { InvalidOptionError } from '../errors.js'
import { CertificateLoader } from './node-certificates.js'
import { NodeStream, readSecuredInto, remoteOf, serve } from './node-stream.js'
import { type Dial, RedialledStream } from './redialled-stream.js'
import { ANOTHER_SECRET, NO_TLS, REJECTS_CERTIFICATE, UNEXPECTED_CERTIFICATE } from './refusal-reasons.js'
import type { Endpoint, Listener, Network, Stream, StreamHandlers, StreamSecurity } from './runtime.js'
import { ignoringTlsAlert } from './tls-alert.js'

const PROTOCOL: SecureContextOptions = { minVersion: 'TLSv1.3', maxVersion: 'TLSv1.3' }
/**
 * Node takes shared keys for ciphers with SHA-256 only. No authority is trusted: otherwise everybody with a certificate of a
 * public one could respond in place of a member, without the key.
 */
const WITH_KEYS: SecureContextOptions = {
  ...PROTOCOL,
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
  ca: [],
}
/** An accepted connection must be encrypted within this time. It is long, because each repetition costs a busy host more CPU. */
const HANDSHAKE_MS = 10_000
/**
 * Accepted connections that are not encrypted yet. If there are more, the oldest is closed: a member needs a few
 * milliseconds here, so a flood of silent connections does not keep it out.
 */
const UNPROVEN_MAX = 64
/** Encrypted bytes leave in the next turn of the event loop only, so more of them may wait than in clear text. */
const UNSENT_BYTES = 262_144
const ENDS_MAX = 1_024
/** First byte of a connection that begins with TLS. A frame in clear text never begins with it. */
const HANDSHAKE_BYTE = 0x16
/** The server name (SNI) of a guess. The other end can read it even if the handshake fails. */
const GUESS_NAME = 'guess.tribeline.invalid'

/** Streams in TLS 1.3. Both ends prove themselves by a shared key, or by certificates. */
export class EncryptedStreams implements Pick<Network, 'listen' | 'connect'> {
  readonly #network: Pick<Network, 'connect'>
  readonly #security: StreamSecurity
  readonly #certificates: CertificateLoader | undefined
  readonly #keyContext = createSecureContext(WITH_KEYS)
  /** Ends that had no encryption when they were dialled last. */
  readonly #plainEnds = new Set<string>()
  /** Which key to offer to ends that have refused the first. They may have the secret in another form. */
  readonly #nextKeys = new Map<string, number>()
  /** The certificates that the server shows. To load them again takes as long as a handshake. */
  #served: SecureContextOptions | undefined

  /** @throws if the certificates cannot be read, or are missing in Bun or Deno */
  constructor(network: Pick<Network, 'connect'>, security: StreamSecurity) {
    const withoutPsk = ['Bun', 'Deno'].find(name => name.toLowerCase() in process.versions)
    if (security.certificates === undefined && withoutPsk !== undefined) {
      const why = 'which cannot encrypt connections with `secret` alone (no TLS-PSK): use `tls` here, on all members'
      throw new InvalidOptionError('tls', `given in ${withoutPsk}, ${why}`, undefined)
    }
    this.#network = network
    this.#security = security
    if (security.certificates) this.#certificates = new CertificateLoader(security.certificates, PROTOCOL)
  }

  async listen(
    endpoint: Endpoint,
    accept: (stream: Stream) => StreamHandlers,
    isShared: boolean = false,
  ): Promise<Listener> {
    const unproven = new Map<string, Socket>()
    const accepted = (socket: Socket): void => {
      unproven.delete(nameOf(remoteOf(socket)))
      const open = (onread: OnReadOpts): Socket =>
        socket instanceof TLSSocket ? readSecuredInto(onread, socket) : socket
      const stream = new NodeStream(open, remoteOf(socket), true)
      stream.attach(accept(stream))
    }
    const server = this.#server().on('secureConnection', socket => {
      const error = this.#checkIssuer(socket.getPeerX509Certificate())
      if (error === undefined) {
        this.#certificates?.guard(socket)
        return accepted(socket)
      }
      this.#refuse(socket, error)
      socket.destroy()
    })
    const listener = await serve(endpoint, isShared, socket => {
      const name = nameOf(remoteOf(socket))
      unproven.set(name, socket)
      socket.on('close', () => unproven.delete(name)).on('error', () => {})
      if (unproven.size > UNPROVEN_MAX) dropFirst(unproven)
      if (!this.#security.acceptsPlain) return this.#encrypt(server, socket)
      socket.setTimeout(HANDSHAKE_MS, () => socket.destroy())
      socket.once('data', (bytes: Buffer) => {
        socket.setTimeout(0)
        socket.pause()
        socket.unshift(bytes)
        if (bytes[0] === HANDSHAKE_BYTE) this.#encrypt(server, socket)
        else accepted(socket.resume())
      })
      socket.resume()
    })
    const unwatch = this.#certificates?.watch()
    return {
      ...listener,
      close() {
        unwatch?.()
        listener.close()
      },
    }
  }

  connect(endpoint: Endpoint, timeoutMs: number, handlers: StreamHandlers, isGuess: boolean = false): Stream {
    const attemptsMax = this.#proofs * (this.#security.acceptsPlain && !isGuess ? 2 : 1)
    if (attemptsMax === 1) return this.#dial(endpoint, timeoutMs, handlers, isGuess)
    const name = nameOf(endpoint)
    const way = (): unknown => (this.#plainEnds.has(name) && !isGuess) || this.#nextKeys.get(name)
    const dial: Dial = own => {
      const tried = way()
      return { stream: this.#dial(endpoint, timeoutMs, own, isGuess), hasAlternative: () => way() !== tried }
    }
    return new RedialledStream(dial, attemptsMax, handlers)
  }

  /** In how many ways this member can prove itself. */
  get #proofs(): number {
    return this.#certificates === undefined ? Math.max(1, this.#security.keys.length) : 1
  }

  #dial(endpoint: Endpoint, timeoutMs: number, handlers: StreamHandlers, isGuess: boolean): Stream {
    const name = nameOf(endpoint)
    if (this.#plainEnds.has(name) && !isGuess) return this.#connectPlain(endpoint, timeoutMs, handlers)
    const keyIndex = this.#nextKeys.get(name) ?? 0
    let state: 'dialled' | 'reached' | 'proven' = 'dialled'
    const failed = (error: NodeJS.ErrnoException): void => {
      if (state === 'dialled') return
      const isRefusal = !isBroken(error.code)
      if (state === 'reached' && isRefusal) this.#offerNext(name, keyIndex)
      if (isGuess) return
      if (state === 'reached' && this.#security.acceptsPlain) this.#rememberPlain(name)
      else if (isRefusal && keyIndex + 1 === this.#proofs) this.#security.refused(endpoint, this.#whyOfDial(error))
    }
    const stream = new NodeStream(
      onread => {
        const socket = connect({
          ...this.#dialOptions(endpoint, onread, keyIndex),
          ...(isGuess && { servername: GUESS_NAME }),
        })
        return socket
          .setNoDelay(true)
          .once('connect', () => (state = 'reached'))
          .once('secureConnect', () => {
            state = 'proven'
            this.#certificates?.guard(socket)
          })
          .once('error', failed)
      },
      endpoint,
      false,
    )
    stream.attach(handlers, timeoutMs)
    return stream
  }

  #offerNext(name: string, refusedIndex: number): void {
    if (this.#nextKeys.size >= ENDS_MAX) this.#nextKeys.clear()
    if (refusedIndex + 1 < this.#proofs) this.#nextKeys.set(name, refusedIndex + 1)
    else this.#nextKeys.delete(name)
  }

  #checkIssuer(peer: X509Certificate | undefined): NodeJS.ErrnoException | undefined {
    if (this.#certificates === undefined || (peer !== undefined && this.#certificates.current().admits(peer)))
      return undefined
    return Object.assign(new Error('Its authority is not in tls.ca'), { code: 'CERT_UNTRUSTED' })
  }

  #rememberPlain(name: string): void {
    if (this.#plainEnds.size >= ENDS_MAX) this.#plainEnds.clear()
    this.#plainEnds.add(name)
  }

  /** An end that says nothing in clear text may be encrypted by now, and is dialled so the next time. */
  #connectPlain(endpoint: Endpoint, timeoutMs: number, handlers: StreamHandlers): Stream {
    let hasResponded = false
    return this.#network.connect(
      endpoint,
      timeoutMs,
      ignoringTlsAlert({
        opened: () => handlers.opened?.(),
        data: bytes => {
          hasResponded = true
          handlers.data(bytes)
        },
        borrows: handlers.borrows === true,
        drain: () => handlers.drain?.(),
        closed: end => {
          if (!hasResponded) this.#plainEnds.delete(nameOf(endpoint))
          handlers.closed(end)
        },
      }),
    )
  }

  #server(): Server {
    const keys = new Map(this.#security.keys.map(({ id, key }) => [id, key]))
    const options =
      this.#certificates === undefined
        ? { ...WITH_KEYS, pskCallback: (_socket: unknown, id: string) => keys.get(id) ?? null }
        : { ...this.#certificates.current().options, requestCert: true, rejectUnauthorized: true }
    const server = createServer({ ...options, handshakeTimeout: HANDSHAKE_MS })
    return server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      // If Node does not accept a certificate, it closes the connection first, and its address is not known any more.
      const code = socket.authorizationError ? String(socket.authorizationError) : error.code
      if (!isBroken(code)) this.#refuse(socket, { code })
      socket.destroy()
    })
  }

  #refuse(socket: TLSSocket, error: { readonly code?: string | undefined }): void {
    if (socket.servername !== GUESS_NAME) this.#security.refused(remoteOf(socket), this.#whyOf(error))
  }

  #encrypt(server: Server, socket: Socket): void {
    const served = this.#certificates?.current().options
    if (served !== undefined && served !== this.#served) {
      server.setSecureContext(served)
      this.#served = served
    }
    server.emit('connection', socket)
  }

  #dialOptions(endpoint: Endpoint, onread: OnReadOpts, keyIndex: number): ConnectionOptions & { onread: OnReadOpts } {
    // Said aloud, because a variable of the environment can change the default.
    const options = { ...endpoint, onread, highWaterMark: UNSENT_BYTES, rejectUnauthorized: true }
    if (this.#certificates !== undefined) {
      // A certificate counts because of its authority, not for the name in it: members are dialled by address.
      return {
        ...options,
        secureContext: this.#certificates.current().context,
        checkServerIdentity: (_name, { raw }) => this.#checkIssuer(new X509Certificate(raw)),
      }
    }
    const key = this.#security.keys[keyIndex]
    const proof = key === undefined ? null : { identity: key.id, psk: key.key }
    return {
      ...options,
      secureContext: this.#keyContext,
      pskCallback: () => proof,
      // An end that has the key shows no certificate.
      checkServerIdentity: (_name, { raw }) => (raw === undefined ? undefined : new Error('It has no key')),
    }
  }

  /** A dialled end may be any kind of server. If a write was pending, the code is `EPROTO` and only the message has the reason. */
  #whyOfDial({ code = '', message }: NodeJS.ErrnoException): string {
    if (/wrong version number|packet length too long/.test(message)) return NO_TLS
    const showsCertificate = !/^(EPROTO$|ERR_)/.test(code)
    return showsCertificate && this.#certificates === undefined ? UNEXPECTED_CERTIFICATE : this.#whyOf({ code })
  }

  #whyOf({ code = '' }: { readonly code?: string | undefined }): string {
    if (code === 'ERR_TLS_HANDSHAKE_TIMEOUT')
      return 'did not finish its TLS handshake in time. It is no member, or a host is overloaded'
    // OpenSSL 3.5 reads the first bytes of a frame as the length of a record.
    if (/WRONG_VERSION|PACKET_LENGTH_TOO_LONG|HTTP_REQUEST|UNSUPPORTED_PROTOCOL/.test(code))
      return 'does not encrypt its connections'
    if (this.#certificates === undefined) return ANOTHER_SECRET
    if (code === 'EPROTO' || code.includes('ALERT')) return REJECTS_CERTIFICATE
    return `has no certificate that is accepted here (${code})`
  }
}

/** Whether an error only says that the connection broke, as it does when the other process ends. It tells nothing of its secret. */
function isBroken(code: string | undefined): boolean {
  return /^(E(?!PROTO$)[A-Z]+|ERR_(STREAM|SOCKET)_\w+)$|UNEXPECTED_EOF/.test(code ?? '')
}

function dropFirst(sockets: Map<string, Socket>): void {
  const [first] = sockets
  if (first === undefined) return
  sockets.delete(first[0])
  first[1].destroy()
}

function nameOf({ host, port }: Endpoint): string {
  return `${host}:${port}`
}
