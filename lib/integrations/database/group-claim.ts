import { InvalidOptionError } from '../../base/errors.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { inTime } from '../../base/runtime/time-limit.js'
import { warn } from '../../base/warnings.js'
import type { SessionDatabase } from './session-database.js'

/** How long a start waits for the response of a database that has just accepted a connection. */
const RESPONSE_MS = 1_000

/** Keeps a second group from using the default prefix or table of a database by accident. The groups would share their users. */
export class GroupClaim {
  readonly #clock: Clock
  readonly #group: string
  #conflict: InvalidOptionError | undefined
  #asking: Promise<unknown> | undefined
  #hasStarted = false

  constructor(clock: Clock, group: string) {
    this.#clock = clock
    this.#group = group
  }

  /** Set if the last response named another group. */
  get conflict(): string | undefined {
    return this.#conflict?.message
  }

  /** Call it for each new connection, because the database may have been down, or have lost its data. */
  renew(database: SessionDatabase): void {
    const asked = this.#ask(database).catch(() => {})
    if (!this.#hasStarted) this.#asking = inTime(this.#clock, asked, RESPONSE_MS)
  }

  /** Rejects if another group was first. A conflict that is found after this call is only reported. */
  async checkStart(): Promise<void> {
    await this.#asking
    if (this.#conflict !== undefined) throw this.#conflict
    this.#hasStarted = true
  }

  async #ask(database: SessionDatabase): Promise<void> {
    const other = await database.claim?.(this.#group)
    const isNews = this.#conflict === undefined
    if (other === undefined) this.#conflict = undefined
    else {
      const { group, option, value, command } = other
      const expected =
        `set, because the group ${group} already uses the default ${option} in this ${database.product}. ` +
        `If this process belongs to that application, set group: '${group}' instead. ` +
        `Otherwise, to keep the existing sessions, set ${option}: '${value}'. Both groups then share their sessions and users. ` +
        `Another ${option} separates them, but logs out everybody in the group ${this.#group} ` +
        `(if the group ${group} was renamed or is gone, just run: ${command})`
      this.#conflict = new InvalidOptionError(option, expected, undefined)
      if (this.#hasStarted && isNews) warn(database.warning, this.#conflict.message)
    }
  }
}
