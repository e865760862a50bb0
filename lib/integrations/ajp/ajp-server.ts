import type { Buffer } from 'node:buffer'
import { createHash, timingSafeEqual } from 'node:crypto'
import { createServer, type RequestListener, Server } from 'node:http'
import { InvalidOptionError, ListenError } from '../../base/errors.js'
import { checkNames, custom, portNumber, type RulesOf, resolve, text, wholeNumber } from '../../base/options.js'
import { createNodeRuntime } from '../../base/runtime/node-runtime.js'
import type { Endpoint, Listener, Runtime, Stream, StreamHandlers, Timer } from '../../base/runtime/runtime.js'
import { refuseUnexpanded } from '../../channel/security/secrets.js'
import { AjpConnection, type AjpContext, AjpCounters } from './ajp-connection.js'

/** How many times within `idleTimeoutMs` the connections are checked. */
const POLLS = 4
/** After `close`, a web server that got a CPong may still send its request for this long. */
const PROMISE_MS = 1_000

/** Options of {@link createAjpServer}. */
export interface AjpServerOptions {
  /** Address on which the server listens. Default `127.0.0.1`. */
  readonly host?: string
  /** Port on which the server listens, 0 to 65,535; 0: any free port. Default 8009, as in Tomcat. */
  readonly port?: number
  /**
   * Secret that every request must contain (mod_jk: `worker.<name>.secret`). AJP believes what the web server says about the
   * client and its user, so only the web server may connect (CVE-2020-1938). `false` trusts every process of this host, and needs a
   * loopback address as `host`.
   */
  readonly secret: string | false
  /** Largest packet in bytes, 8,192 to 65,536 (mod_jk: `max_packet_size`). Headers must fit into one. Default 8,192. */
  readonly packetSize?: number
  /** How many connections may be open, 1 to 65,536. Further ones are closed at once. Default 1,024. */
  readonly maxConnections?: number
  /**
   * Milliseconds that the server waits for the web server before it closes the connection, up to 86,400,000; 0: for
   * ever. Default 600,000. Choose a longer time than the web server's own (mod_jk: `connection_pool_timeout`).
   */
  readonly idleTimeoutMs?: number
  /** Names of the attributes (`JkEnvVar`) that the application may see; the whole name must match. Default: none. */
  readonly allowedRequestAttributes?: RegExp
}

/** Figures of an {@link AjpServer} since its start. */
export interface AjpStats extends Readonly<AjpCounters> {
  /** Connections that are open now. */
  readonly connections: number
  /** Connections that were accepted. */
  readonly accepted: number
  /** Connections that were closed at once because of `maxConnections`. */
  readonly refusedConnections: number
}

type ResolvedOptions = Required<Omit<AjpServerOptions, 'allowedRequestAttributes'>>

const RULES: RulesOf<ResolvedOptions> = {
  host: text('127.0.0.1', /^[\w.:%-]{1,255}$/, 'an IP address or a host name'),
  port: portNumber(8_009, 0),
  secret: custom<string | false>(
    '',
    'a text that is not empty, or false',
    value => value === false || (typeof value === 'string' && value !== ''),
  ),
  packetSize: wholeNumber(8_192, 8_192, 65_536),
  maxConnections: wholeNumber(1_024, 1, 65_536),
  idleTimeoutMs: wholeNumber(600_000, 0, 86_400_000),
}

/** The server side of AJP/1.3, which Apache's mod_jk and mod_proxy_ajp speak. {@link createAjpServer} makes one. */
export class AjpServer {
  readonly #context: AjpContext
  readonly #limits: Required<Pick<AjpServerOptions, 'maxConnections' | 'idleTimeoutMs'>>
  readonly #connections = new Set<AjpConnection>()
  readonly #figures = { accepted: 0, refusedConnections: 0 }
  #listener: Listener | undefined
  #pollTimer: Timer | undefined
  #isClosing = false
  #empty = (): void => {}
  readonly #emptied = new Promise<void>(resolve => {
    this.#empty = resolve
  })

  /** For {@link createAjpServer}. @internal */
  constructor(
    context: Omit<AjpContext, 'closed'>,
    limits: Required<Pick<AjpServerOptions, 'maxConnections' | 'idleTimeoutMs'>>,
  ) {
    this.#context = { ...context, closed: connection => this.#forget(connection) }
    this.#limits = limits
  }

  get port(): number {
    return this.#listener?.endpoint.port ?? 0
  }

  /** Returns a copy of the current metrics. */
  stats(): AjpStats {
    return { connections: this.#connections.size, ...this.#figures, ...this.#context.counters }
  }

  /**
   * Stops without losing a request: accepts no connection and responds to no CPing, so that the web server turns to another
   * server (mod_jk: `ping_mode=A`). Resolves when all requests have their response and their connections closed, however long
   * that takes. `cluster.drain({ server })` accepts this server too.
   */
  close(callback?: () => void): Promise<void> {
    if (!this.#isClosing) this.#beginToClose()
    return callback === undefined ? this.#emptied : this.#emptied.then(callback)
  }

  /** Closes all connections at once, also those with running requests. */
  closeAllConnections(): void {
    for (const connection of this.#connections) connection.destroy()
  }

  /** Counts the open connections, as `net.Server` does. */
  getConnections(callback: (error: null, count: number) => void): void {
    callback(null, this.#connections.size)
  }

  /** Adds a listener to the `http.Server` that handles the requests, before those of the application. */
  prependListener(event: 'request', listener: RequestListener): this {
    this.#context.server.prependListener(event, listener)
    return this
  }

  /** Removes a listener that `prependListener` added. */
  off(event: 'request', listener: RequestListener): this {
    this.#context.server.off(event, listener)
    return this
  }

  /** For {@link createAjpServer}. @internal */
  async listen(runtime: Pick<Runtime, 'network'>, endpoint: Endpoint): Promise<void> {
    try {
      this.#listener = await runtime.network.listen(endpoint, stream => this.#accept(stream), true)
    } catch (cause) {
      throw new ListenError(`Cannot listen on ${endpoint.host}:${endpoint.port}`, cause)
    }
  }

  #accept(stream: Stream): StreamHandlers {
    if (this.#isClosing || this.#connections.size >= this.#limits.maxConnections) {
      this.#figures.refusedConnections++
      stream.destroy()
      return { data: () => {}, closed: () => {} }
    }
    this.#figures.accepted++
    const connection = new AjpConnection(stream, this.#context)
    this.#connections.add(connection)
    if (this.#pollTimer === undefined) this.#pollLater()
    return connection
  }

  #pollLater(): void {
    const { clock } = this.#context
    const { idleTimeoutMs } = this.#limits
    if (idleTimeoutMs === 0) return
    this.#pollTimer = clock.setTimer(idleTimeoutMs / POLLS, () => {
      this.#pollTimer = undefined
      const sinceMs = clock.monotonic() - idleTimeoutMs
      for (const connection of this.#connections) connection.expire(sinceMs)
      if (this.#connections.size > 0) this.#pollLater()
    })
  }

  #beginToClose(): void {
    this.#isClosing = true
    this.#listener?.close()
    this.#closeAll(true)
    if (this.#connections.size === 0) this.#empty()
  }

  #closeAll(keepsPromises: boolean): void {
    for (const connection of this.#connections) connection.close(keepsPromises)
    if (this.#connections.size > 0) this.#context.clock.setTimer(PROMISE_MS, () => this.#closeAll(false))
  }

  #forget(connection: AjpConnection): void {
    this.#connections.delete(connection)
    if (this.#connections.size === 0) {
      this.#pollTimer?.cancel()
      this.#pollTimer = undefined
    }
    if (this.#isClosing && this.#connections.size === 0) this.#empty()
  }
}

/**
 * Accepts requests of web servers that speak AJP/1.3, and passes them to `target`: an `http.Server`, which need not
 * listen itself, or a handler such as an Express application. `req.socket` has the client's addresses and `encrypted`,
 * and {@link ajpOf} the rest. AJP has no upgrades and no informational responses (103).
 *
 * Resolves when it listens. It keeps the process alive until it is closed. Workers of a `node:cluster` share the port.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value, or if there is no `secret`
 * @throws {ListenError} if the server cannot listen on this address and port
 *
 * @example
 * ```ts
 * import express from 'express'
 * import { createAjpServer } from 'tribeline/ajp'
 *
 * const server = await createAjpServer(express(), { port: 8009, secret })
 * ```
 */
export async function createAjpServer(
  target: Server | RequestListener,
  options: AjpServerOptions,
  runtime: Pick<Runtime, 'clock' | 'network'> = createNodeRuntime(),
): Promise<AjpServer> {
  checkNames(options ?? {}, [...Object.keys(RULES), 'allowedRequestAttributes'])
  const { allowedRequestAttributes, ...given } = options ?? {}
  const { host, port, secret, packetSize, ...limits } = resolve<ResolvedOptions>(RULES, given)
  if (allowedRequestAttributes !== undefined && !(allowedRequestAttributes instanceof RegExp)) {
    throw new InvalidOptionError('allowedRequestAttributes', 'a regular expression', allowedRequestAttributes)
  }
  if (secret === '' || (secret === false && !isLoopback(host))) {
    const expected =
      'the secret that the web server sends (mod_jk: worker.<name>.secret), because whoever can connect could claim to be any user. ' +
      'On a loopback address, secret: false trusts every process of this host'
    throw new InvalidOptionError('secret', expected, given.secret)
  }
  refuseUnexpanded(secret)
  const server = new AjpServer(
    {
      server: serverOf(target),
      packetSize,
      allowedRequestAttributes: wholeName(allowedRequestAttributes),
      counters: new AjpCounters(),
      clock: runtime.clock,
      admits: secretCheck(secret),
    },
    limits,
  )
  await server.listen(runtime, { host, port })
  return server
}

function serverOf(target: Server | RequestListener): Server {
  if (target instanceof Server) return target
  if (typeof target === 'function') return createServer(target)
  throw new InvalidOptionError('target', 'an http.Server or a request handler', target)
}

/** A pattern that must match the whole name, as in Tomcat. Without flags that make it remember its last match. */
function wholeName(pattern: RegExp | undefined): RegExp | undefined {
  return pattern && new RegExp(`^(?:${pattern.source})$`, pattern.flags.replace(/[gmy]/g, ''))
}

/** Compares digests, so that neither the length nor the time reveals anything about the secret. */
function secretCheck(secret: string | false): (given: string | undefined) => boolean {
  if (secret === false) return () => true
  const digest = (value: string): Buffer => createHash('sha256').update(value).digest()
  const expected = digest(secret)
  return given => given !== undefined && timingSafeEqual(digest(given), expected)
}

function isLoopback(host: string): boolean {
  return /^(127(\.\d{1,3}){3}|::1|localhost)$/i.test(host)
}
