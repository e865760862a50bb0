import { X509Certificate } from 'node:crypto'
import { statSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { warn } from '../warnings.js'
import { type Certificates, isPem, readCertificates } from './certificate-files.js'
import type { CertificateFiles } from './runtime.js'

/** Connections cause a check of the files this often at most. */
const CHECK_MS = 1_000
/** How often they are checked without a new connection, so that a bad renewal is reported soon. */
const WATCH_MS = 5_000

interface LoadedCertificates extends Certificates {
  readonly options: SecureContextOptions
  readonly context: SecureContext
}

/** Reads certificates, and reads them again when a file has changed, because they are renewed while the process runs. */
export class CertificateLoader {
  readonly #files: CertificateFiles
  readonly #options: SecureContextOptions
  #loaded: LoadedCertificates
  #stamp: string
  #checkedMs = Number.NEGATIVE_INFINITY
  #warning: string | undefined
  /** The open connections, each with the certificates of its peer. */
  readonly #connections = new Map<TLSSocket, readonly X509Certificate[]>()

  /** @throws {InvalidOptionError} if a file cannot be used */
  constructor(files: CertificateFiles, options: SecureContextOptions) {
    this.#files = files
    this.#options = options
    this.#stamp = stampOf(files)
    this.#loaded = this.#load()
  }

  /** The present certificates. The object is another one if they were renewed. */
  current(): LoadedCertificates {
    const nowMs = performance.now()
    if (nowMs - this.#checkedMs < CHECK_MS) return this.#loaded
    this.#checkedMs = nowMs
    const failure = this.#renew()
    const warning = failure
      ? `The renewed certificates cannot be used, and the old ones stay: ${failure}`
      : this.#loaded.flawAt(Date.now())
    if (warning !== undefined && warning !== this.#warning) warn('TRIBELINE_CERTIFICATE', warning)
    this.#warning = warning
    return this.#loaded
  }

  /** Ends a connection as soon as the authority of its peer is not in the files any more. Call it after the handshake. */
  guard(socket: TLSSocket): void {
    const chain: X509Certificate[] = []
    let one = socket.getPeerCertificate(true)
    // A root is its own issuer.
    for (; one?.raw !== undefined && !chain.some(({ raw }) => raw.equals(one.raw)); one = one.issuerCertificate)
      chain.push(new X509Certificate(one.raw))
    this.#connections.set(socket, chain)
    socket.once('close', () => this.#connections.delete(socket))
  }

  /** Checks the files regularly, until the returned function is called. */
  watch(): () => void {
    const timer = setInterval(() => this.current(), WATCH_MS).unref()
    return () => clearInterval(timer)
  }

  /** Returns why changed files are not used. Between two writes of a renewal, key and certificate do not fit. */
  #renew(): string | undefined {
    const stamp = stampOf(this.#files)
    if (stamp === this.#stamp) return undefined
    try {
      const loaded = this.#load()
      const flaw = loaded.flawAt(Date.now())
      if (flaw !== undefined && this.#loaded.flawAt(Date.now()) === undefined) return flaw
      this.#loaded = loaded
      this.#stamp = stamp
      for (const [socket, chain] of this.#connections) if (!loaded.stillAdmits(chain)) socket.destroy()
      return undefined
    } catch (error) {
      return (error as Error).message
    }
  }

  #load(): LoadedCertificates {
    const certificates = readCertificates(this.#files)
    const options = { ...this.#options, ...certificates.pem }
    return { ...certificates, options, context: createSecureContext(options) }
  }
}

/** Changes with the files. Tools that copy files often keep the time of modification. */
function stampOf({ key, cert, ca }: CertificateFiles): string {
  try {
    const all = [key, cert, ca].filter(value => !isPem(value)).map(file => statSync(file))
    return all.map(({ ino, size, ctimeMs }) => [ino, size, ctimeMs]).join()
  } catch {
    return 'missing'
  }
}
