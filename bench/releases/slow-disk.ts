import fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import sinon from 'sinon'
import type { SimCluster } from '../../lib/testing/index.js'

const require = createRequire(import.meta.url)

/**
 * A real folder for one simulated member, so that each release can use it through the option `persist`. Syncs take simulated time.
 * All other calls take none, because the simulator waits for them. It changes `node:fs` until `close`.
 */
export class SlowDisk {
  readonly folder: string = fs.mkdtempSync(join(tmpdir(), 'tribeline-slow-'))
  syncMs = 1
  readonly #sandbox = sinon.createSandbox()
  readonly #pending = new Set<Promise<unknown>>()
  #blockedUntilMs = 0

  constructor(cluster: SimCluster<unknown>, name: string) {
    const { sim } = cluster
    const level = [
      ClassicLevel.prototype,
      require('classic-level/iterator').Iterator.prototype,
      require('classic-level/chained-batch').ChainedBatch.prototype,
    ]
    for (const owner of [fs.promises, ...level]) this.#watch(owner)
    const fsync = (_fd: number, done: (error: null) => void): unknown =>
      cluster.member(name).runtime.clock.setTimer(this.syncMs, () => done(null))
    this.#sandbox.replace(fs, 'fsync', fsync as never)
    this.#sandbox.replace(fs, 'fsyncSync', () => {
      const untilMs = (this.#blockedUntilMs = Math.max(sim.now, this.#blockedUntilMs) + this.syncMs)
      cluster.pause(name)
      sim.schedule(untilMs - sim.now, 'sync', name, () => untilMs === this.#blockedUntilMs && cluster.resume(name))
    })
    syncBuiltinESMExports()
    const settle = sim.settle.bind(sim)
    sim.settle = async () => {
      for (await settle(); this.#pending.size > 0; await settle()) await Promise.allSettled(this.#pending)
    }
  }

  close(): void {
    this.#sandbox.restore()
    syncBuiltinESMExports()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }

  /** Notes the promises of all methods of an object, and those of the files that they open. */
  #watch(owner: object): void {
    const note = (result: unknown): unknown => {
      if (!(result instanceof Promise)) return result
      const settled = (value: { fd?: unknown } | undefined): void => {
        this.#pending.delete(result)
        if (typeof value?.fd === 'number') for (const part of [value, Object.getPrototypeOf(value)]) this.#watch(part)
      }
      this.#pending.add(result)
      result.then(settled, settled)
      return result
    }
    for (const [name, { value: method }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      if (typeof method !== 'function' || name === 'constructor' || 'isWatched' in method) continue
      const watched = function (this: unknown, ...all: unknown[]): unknown {
        return note(method.apply(this, all))
      }
      this.#sandbox.replace(owner as Record<string, unknown>, name, Object.assign(watched, { isWatched: true }))
    }
  }
}
