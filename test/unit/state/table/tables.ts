import { Block, type RowShape } from '../../../../lib/state/table/row-format.js'
import { Table } from '../../../../lib/state/table/table.js'
import { Donation, Intake } from '../../../../lib/state/table/transfer.js'
import { SimRandom } from '../../../../lib/testing/sim-random.js'

export const DAY_MS = 86_400_000

/** A table with text values and a clock that the test moves. */
export class TextTable {
  readonly table: Table
  /** What follows from the events of the table. */
  readonly told: Map<string, string> = new Map()
  readonly #block = new Block()

  constructor(name: string, clock: { readonly nowMs: number }, shape: RowShape = { tailBytes: 0 }) {
    const changed = (row: number): void => {
      const { rows } = this.table
      if (rows.hasValue(row)) this.told.set(rows.key(row), String(rows.value(row)))
      else this.told.delete(rows.key(row))
    }
    const listener = { isListening: () => true, changed }
    this.table = new Table({ random: new SimRandom(name), shape, periodMs: DAY_MS, now: () => clock.nowMs, listener })
    this.table.shown.keepOrder()
  }

  get content(): Map<string, string> {
    const { rows } = this.table
    return new Map(Array.from(this.table.liveRows(), row => [rows.key(row), String(rows.value(row))]))
  }

  set(key: string, value: string, end: number = Infinity): void {
    this.table.write(this.#block.of(key, Buffer.from(value)), end)
  }

  delete(key: string): void {
    const row = this.table.rows.find(this.#block.begin(key).bytes, 0)
    if (this.table.rows.hasValue(row)) this.table.remove(row)
  }

  takeLog(): Buffer {
    const bytes = Buffer.from(this.table.log.since(0))
    this.table.log.clear()
    return bytes
  }

  /** Does all work that is due. `forgets`: it also forgets all tombstones. */
  tidy(forgets = false): void {
    const { table } = this
    while (table.removeCleared() || table.expire() || (forgets && table.forget(Infinity)));
  }

  /** Yields after each chunk. Returns whether the donor has sent all its rows. */
  *pulling(donor: TextTable, isFull = false): Generator<undefined, boolean> {
    const donation = new Donation(donor.table, this.table.seen.clone(), isFull)
    const intake = new Intake(this.table)
    for (;;) {
      const next = donation.next()
      const chunk = { ...next, rows: Buffer.from(next.rows) }
      yield
      intake.take(chunk)
      yield* intake.finish(chunk, 1)
      if (chunk.last !== undefined) return chunk.isFull
    }
  }

  pull(donor: TextTable, isFull = false): boolean {
    for (const steps = this.pulling(donor, isFull); ;) {
      const { done, value } = steps.next()
      if (done) return value
    }
  }
}
