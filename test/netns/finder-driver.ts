import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { ClusterOptions } from '../../lib/index.js'
import type { Finding } from './finder.js'

/** Long enough for a busy machine. Usually it takes a few seconds. */
const WITHIN_MS = 40_000
export const FINDER: string = fileURLToPath(new URL('finder.js', import.meta.url))

/** One member in its namespace, and what it said last. */
export class Finder {
  readonly #child: ChildProcess
  readonly #what: string
  #last: Finding | undefined
  #heard = (): void => {}
  readonly #kill = (): void => void this.#child.kill('SIGKILL')

  constructor(namespace: string, options: ClusterOptions) {
    const args = [FINDER, JSON.stringify(options)]
    this.#what = `${options.name} in ${namespace}`
    this.#child = spawn('ip', ['netns', 'exec', namespace, process.execPath, ...args], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    assert(this.#child.stdout)
    createInterface({ input: this.#child.stdout }).on('line', line => {
      this.#last = JSON.parse(line) as Finding
      this.#heard()
    })
    process.once('exit', this.#kill)
  }

  /** What it said last. */
  get last(): Finding {
    assert(this.#last)
    return this.#last
  }

  async until(what: string, holds: (finding: Finding) => boolean): Promise<Finding> {
    const late = AbortSignal.timeout(WITHIN_MS)
    while (this.#last === undefined || !holds(this.#last)) {
      await new Promise<void>((resolve, reject) => {
        this.#heard = resolve
        late.onabort = () => reject(new Error(`${this.#what}: not ${what}, but ${JSON.stringify(this.#last)}`))
      })
    }
    return this.#last
  }

  async end(): Promise<void> {
    const exit = once(this.#child, 'exit')
    this.#child.stdin?.end()
    await exit
    process.off('exit', this.#kill)
  }
}

/** Waits until each member has the other's session, checks their announced addresses, and ends both. */
export async function meet(what: string, left: Finder, right: Finder, addresses: readonly string[]): Promise<void> {
  const both = await Promise.all(
    [left, right].map(finder => finder.until('replicating', ({ sessions }) => sessions.join() === 'left,right')),
  )
  assert.deepEqual(
    both.map(({ address }) => address),
    addresses,
  )
  await Promise.all([left.end(), right.end()])
  console.log(`ok: ${what}`)
}
