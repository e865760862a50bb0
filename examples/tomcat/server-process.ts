import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

const START_MS = 120_000

const running = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** A member of a Tomcat cluster on 127.0.0.1. It ends with this process at the latest. */
export abstract class ServerProcess {
  readonly name: string
  readonly httpPort: number
  readonly ajpPort: number
  readonly tribesPort: number
  /** What it has printed since its last start. */
  log = ''
  /** Where its paths begin. */
  abstract readonly prefix: string
  #child: ChildProcess | undefined

  protected constructor(name: string, firstPort: number, tribesPort: number = firstPort + 2) {
    this.name = name
    this.httpPort = firstPort
    this.ajpPort = firstPort + 1
    this.tribesPort = tribesPort
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Resolves when it serves requests. */
  abstract start(): Promise<this>

  /** `SIGTERM` is a clean stop of a Tomcat. It can start again afterwards. */
  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL'): Promise<void> {
    const child = this.#child
    if (child !== undefined && running.has(child) && child.kill(signal)) await once(child, 'close')
  }

  /** Resolves when the program has printed `ready`. */
  protected async run(
    program: string,
    args: readonly string[],
    ready: string,
    env: NodeJS.ProcessEnv = {},
  ): Promise<this> {
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, ...env } })
    this.#child = child
    this.log = ''
    running.add(child.once('exit', () => running.delete(child)))
    const timer = setTimeout(() => child.kill('SIGKILL'), START_MS)
    let isReady = false
    await new Promise<void>((resolve, reject) => {
      child.once('error', reject).once('close', () => reject(new Error(`${this.name} has not started:\n${this.log}`)))
      for (const output of [child.stdout, child.stderr]) {
        output.setEncoding('utf8').on('data', text => {
          this.log += text
          isReady ||= this.log.includes(ready, this.log.length - text.length - ready.length)
          if (isReady) resolve()
        })
      }
    }).finally(() => clearTimeout(timer))
    return this
  }
}
