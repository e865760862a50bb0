import type { Clock } from '../runtime/runtime.js'
import { sleep } from '../runtime/waiting.js'
import { ANSWER_MS, type GridAnswer, GridLink, type GridLinkParts } from './grid-link.js'
import type { CommandPart } from './redis-client.js'
import type { GridScript } from './scripts.js'

/** How many servers must have a write, and how long it waits for them. */
export interface CopiesWanted {
  readonly wanted: number
  readonly timeoutMs: number
}

/**
 * Runs scripts whose writes must also be on replicas. The command `WAIT` holds up everything behind it on its connection. So these
 * writes have one of their own, and all that are sent in one turn share a `WAIT`.
 */
export class CopiedWrites {
  readonly #clock: Clock
  readonly #parts: Omit<GridLinkParts, 'invalid' | 'back'>
  #link: GridLink | undefined
  /** The `WAIT` on its way. Resolves to the number of replicas. */
  #wait: Promise<number> | undefined
  #most: CopiesWanted = { wanted: 0, timeoutMs: 0 }

  constructor(parts: Omit<GridLinkParts, 'invalid' | 'back'>) {
    this.#clock = parts.clock
    this.#parts = parts
  }

  /** Resolves to the answer of the script, and the number of servers that have the write. Rejects as `GridLink.run` does. */
  async run(
    script: GridScript,
    keys: readonly string[],
    rest: readonly CommandPart[],
    want: CopiesWanted,
  ): Promise<[answer: GridAnswer, copies: number]> {
    const link = await this.#open(script)
    while (this.#wait !== undefined) await this.#wait
    const written = link.run(script, keys, rest)
    const replicas = this.#replicas(link, keys[0] ?? '', want)
    return [await written, 1 + (await replicas)]
  }

  close(): void {
    this.#link?.close()
  }

  async #open(script: GridScript): Promise<GridLink> {
    if (this.#link?.isOpen === true) return this.#link
    this.#link ??= new GridLink({ ...this.#parts, isTracked: false, invalid: () => {}, back: () => {} })
    await Promise.race([this.#link.opened, sleep(this.#clock, ANSWER_MS)])
    // A script that the server does not know would be sent again, and come behind the `WAIT`.
    await this.#link.send('', ['SCRIPT', 'LOAD', script.text])
    return this.#link
  }

  #replicas(link: GridLink, key: string, { wanted, timeoutMs }: CopiesWanted): Promise<number> {
    const { wanted: most, timeoutMs: longest } = this.#most
    this.#most = { wanted: Math.max(most, wanted), timeoutMs: Math.max(longest, timeoutMs) }
    this.#wait ??= new Promise(resolve => {
      this.#clock.soon(() => {
        const all = this.#most
        this.#most = { wanted: 0, timeoutMs: 0 }
        const command = ['WAIT', String(all.wanted - 1), String(all.timeoutMs)]
        const counted = link.send(key, command, all.timeoutMs + ANSWER_MS).then(Number, () => 0)
        void counted.then(count => {
          this.#wait = undefined
          resolve(count)
        })
      })
    })
    return this.#wait
  }
}
