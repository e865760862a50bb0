import { createInterface } from 'node:readline'
import { percentile } from './bench.js'
import { type MemberReply, type Order, QUANTILES } from './member-process.js'

/** A member's answer to an order, without the time and its CPU, which are added. */
export type Answer = Omit<MemberReply, 'op' | 'cpuMs'>

/** Reads orders until stdin ends, which ends the process. The other half of MemberProcess, for members in Node. */
export function takeOrders(run: (op: string, order: Orders) => Promise<Answer> | Answer): void {
  const lines = createInterface(process.stdin)
  let last: Promise<void> = Promise.resolve()
  lines.on('line', line => {
    const [op = '', ...words] = line.split(' ')
    const order = new Orders(Object.fromEntries(words.map(word => word.split('=', 2) as [string, string])))
    last = last.then(async () => {
      try {
        answer(op, await run(op, order))
      } catch (error) {
        answer(op, { error: String((error as Error).stack ?? error) })
      }
    })
  })
  lines.on('close', () => process.exit(0))
}

/** Writes one answer. */
export function answer(op: string, more: Answer = {}): void {
  const { user, system } = process.cpuUsage()
  process.stdout.write(`${JSON.stringify({ op, cpuMs: (user + system) / 1_000, ...more })}\n`)
}

/** The values of one order. */
export class Orders {
  readonly #values: Order

  constructor(values: Order) {
    this.#values = values
  }

  text(name: string): string {
    const value = this.#values[name]
    if (value === undefined) throw new Error(`The order lacks ${name}`)
    return String(value)
  }

  number(name: string): number {
    return Number(this.text(name))
  }
}

/** Collects waits in milliseconds. Above its limit it keeps every second one, then every fourth, over the whole run. */
export class Waits {
  #waits: number[] = []
  #every = 1
  #count = 0

  add(ms: number): void {
    if (this.#count++ % this.#every !== 0) return
    this.#waits.push(ms)
    if (this.#waits.length < 200_000) return
    this.#waits = this.#waits.filter((_, index) => index % 2 === 0)
    this.#every *= 2
  }

  /** At each of QUANTILES; empty when there were none. */
  quantiles(): number[] {
    if (this.#waits.length === 0) return []
    const sorted = this.#waits.toSorted((a, b) => a - b)
    return QUANTILES.map(p => Math.round((percentile(sorted, p) ?? 0) * 10_000) / 10_000)
  }
}
