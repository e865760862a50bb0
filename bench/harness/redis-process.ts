import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '../../examples/demo/free-port.js'

const READY_WITHIN_MS = 5_000
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** A Redis of our own on a free port of 127.0.0.1, which keeps nothing on disk by default. */
export class RedisProcess {
  readonly port: number
  readonly version: string
  readonly #child: ChildProcess

  private constructor(port: number, version: string, child: ChildProcess) {
    this.port = port
    this.version = version
    this.#child = child
    process.once('exit', this.#kill)
    for (const signal of SIGNALS) process.once(signal, this.#interrupted)
  }

  /** Undefined where `redis-server` is not installed. `port`: one that is free. `more`: further arguments. `first`: those that must lead. */
  static async start(
    port?: number,
    more: readonly string[] = [],
    first: readonly string[] = [],
  ): Promise<RedisProcess | undefined> {
    const { status, stdout } = spawnSync('redis-server', ['--version'], { encoding: 'utf8' })
    if (status !== 0) return undefined
    const own = port ?? (await freePort())
    const flags = [
      ...first,
      '--port',
      String(own),
      '--bind',
      '127.0.0.1',
      '--save',
      '',
      '--appendonly',
      'no',
      '--daemonize',
      'no',
      ...more,
    ]
    const child = spawn('redis-server', flags, { stdio: ['ignore', 'pipe', 'ignore'] })
    let said = ''
    child.stdout.on('data', chunk => {
      said = String(chunk)
    })
    const redis = new RedisProcess(own, /v=([\d.]+)/.exec(stdout)?.[1] ?? '', child)
    const until = performance.now() + READY_WITHIN_MS
    while (!(await answers(own))) {
      if (child.exitCode !== null) throw new Error(`redis-server ended with ${child.exitCode}: ${said}`)
      if (performance.now() > until) throw new Error('redis-server does not answer')
      await delay(20)
    }
    return redis
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** CPU it has used so far, in milliseconds. */
  async cpuMs(): Promise<number> {
    const seconds = (await this.info('cpu')).matchAll(/used_cpu_(?:user|sys):([\d.]+)/g)
    return [...seconds].reduce((sum, [, part]) => sum + Number(part) * 1_000, 0)
  }

  /** Turns `appendonly` on, and waits until the file is complete. As an argument, it would make Redis ignore its snapshot. */
  async appendOnly(): Promise<void> {
    await this.#command('CONFIG SET appendonly yes')
    while (/aof_rewrite_(?:in_progress|scheduled):1/.test(await this.info('persistence'))) await delay(50)
    if (!/aof_enabled:1.*aof_last_bgrewrite_status:ok/s.test(await this.info('persistence')))
      throw new Error('Redis cannot write its append-only file')
  }

  /** One short section of `INFO`. */
  info(section: string): Promise<string> {
    return this.#command(`INFO ${section}`)
  }

  async #command(line: string): Promise<string> {
    const socket = connect(this.port, '127.0.0.1')
    try {
      socket.write(`${line}\r\n`)
      const [answer] = await once(socket, 'data')
      return String(answer)
    } finally {
      socket.destroy()
    }
  }

  /** Ends it and waits until it is gone. */
  async stop(): Promise<void> {
    process.off('exit', this.#kill)
    for (const signal of SIGNALS) process.off(signal, this.#interrupted)
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const gone = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await gone
  }

  readonly #kill = (): void => {
    this.#child.kill('SIGKILL')
  }

  /** It has no channel to us by which it would notice our end. */
  readonly #interrupted = (): void => {
    process.exit(1)
  }
}

async function answers(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  try {
    await once(socket, 'connect')
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}

/** The path of a certificate or key for Redis. */
export function certificate(name: string): string {
  return fileURLToPath(new URL(`../../../test/fixtures/certificates/${name}`, import.meta.url))
}
