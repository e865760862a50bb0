import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { until } from '../netns/host.js'

/** Ends each program. Its `eval` sees all variables of the program. */
const LISTENER = `
process.on('message', async ({ call, expression }) => {
  try {
    process.send({ call, value: await eval(expression) })
  } catch (error) {
    process.send({ call, error: { code: error.code, message: error.message } })
  }
})
process.send({ call: 0 })
`
const TIMEOUT_MS = 120_000

interface Reply {
  readonly call: number
  readonly value?: unknown
  readonly error?: { readonly code?: string; readonly message: string }
}

/** The lines that make a member of `group`. Each value of `PORT` has a `persist` folder of its own. */
export const memberOf = (group: string): string => `import { createCluster, readSecrets } from 'tribeline'
const secret = readSecrets(process.env.CLUSTER_SECRET)
const cluster = await createCluster({ group: '${group}', secret, persist: '${group}' + process.env.PORT })
`

/** A process that runs a recipe, and then evaluates the expressions that a trial sends. */
export class RecipeProcess {
  readonly child: ChildProcess
  readonly #waiting = new Map<number, (reply: Reply) => void>()
  #calls = 0

  constructor(file: string, env: NodeJS.ProcessEnv, execArgv: string[]) {
    this.child = fork(file, { env: { ...process.env, ...env }, execArgv, serialization: 'advanced' })
    this.child.on('message', (reply: Reply) => this.#waiting.get(reply.call)?.(reply))
    this.child.on('exit', () => {
      for (const [call, settle] of this.#waiting) settle({ call, error: { message: `${file} has exited` } })
    })
  }

  /** Resolves when the program has reached its end. Call it once, right after the constructor. */
  async started(): Promise<this> {
    await this.#replyTo(0, 'the start')
    return this
  }

  /** Resolves to the value of the expression, or rejects with the code and message of its error. */
  run<T = unknown>(expression: string): Promise<T> {
    const call = ++this.#calls
    this.child.send({ call, expression })
    return this.#replyTo(call, expression) as Promise<T>
  }

  async expect(expression: string, value: unknown): Promise<void> {
    assert.deepEqual({ [expression]: await this.run(expression) }, { [expression]: value })
  }

  async until(expression: string): Promise<void> {
    await until(expression, TIMEOUT_MS, () => this.run<boolean>(expression))
  }

  async kill(): Promise<void> {
    if (this.child.kill('SIGKILL')) await once(this.child, 'exit')
  }

  async #replyTo(call: number, what: string): Promise<unknown> {
    const { promise, resolve } = Promise.withResolvers<Reply>()
    const timer = setTimeout(resolve, TIMEOUT_MS, { call, error: { message: `No result of ${what}` } })
    this.#waiting.set(call, resolve)
    const { value, error } = await promise
    clearTimeout(timer)
    this.#waiting.delete(call)
    if (error !== undefined) throw Object.assign(new Error(error.message), error)
    return value
  }
}

/** Starts processes of one program, and kills them at the end of its scope. */
export class RecipeProgram {
  readonly #file: string
  readonly #execArgv: string[]
  readonly #processes: RecipeProcess[] = []

  constructor(file: string, code: string, execArgv: string[] = []) {
    writeFileSync(file, code + LISTENER)
    this.#file = file
    this.#execArgv = execArgv
  }

  /** The process gets the port 8080 + `at`. */
  start(at: number, env: NodeJS.ProcessEnv = {}): Promise<RecipeProcess> {
    const started = new RecipeProcess(this.#file, { PORT: String(8_080 + at), ...env }, this.#execArgv)
    this.#processes.push(started)
    return started.started()
  }

  /** Starts two processes at the same time, and waits until each has received a count from the other. */
  async startMembers(): Promise<[RecipeProcess, RecipeProcess]> {
    const members = await Promise.all([this.start(0), this.start(1)])
    const add = (by: number): string =>
      `cluster.counters('started', { persist: false }).add('members', ${by}, { windowMs: 600_000, window: 'first-hit' }).count`
    for (const member of members) await member.run(add(1))
    for (const member of members) await member.until(`${add(0)} === 2`)
    return members
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map(one => one.kill()))
  }
}
