import type { AdminService } from '../admin/admin-service.js'
import type { TaskWatcher } from '../admin/ask-one.js'
import { sleep } from '../base/runtime/time-limit.js'
import type { Member } from '../channel/membership/member.js'
import { ExitCode, type Surroundings } from './command.js'
import { printable } from './terminal.js'

const POLL_MS = 500
/** Without a terminal, the command only says this often that it does not hang. */
const REMIND_MS = 20_000

/** A task that a member runs for a command. It can take minutes, and continues without the command. */
export class RemoteTask implements TaskWatcher {
  readonly id: number
  readonly #surroundings: Surroundings
  #member: Member | undefined

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings
    this.id = surroundings.runtime.random.uint32()
  }

  begin(member: Member): void {
    this.#surroundings.stop.throwIfAborted()
    this.#member = member
  }

  /** Shows the progress until the result is there. `describe` gets the number of removed items. */
  async watch<T>(admin: AdminService, result: Promise<T>, describe: (done: number) => string): Promise<T> {
    const { terminal, runtime, stop } = this.#surroundings
    let isOver = false
    const isRunning = (): boolean => !isOver && !stop.aborted
    const show = async (): Promise<void> => {
      for (let ms = POLL_MS; await sleep(runtime.clock, POLL_MS).then(isRunning); ms += POLL_MS) {
        if (terminal.showProgress === undefined) {
          if (ms % REMIND_MS === 0) terminal.warn(`Still working after ${ms / 1_000} s`)
        } else if (this.#member !== undefined) {
          const [{ answer: { done, share } = {} } = {}] = await admin.ask('progress', { task: this.id }, [this.#member])
          const text = done === undefined ? `${this.#member.name} is working` : describe(done)
          if (isRunning()) terminal.showProgress(share === undefined ? text : `${text} (${Math.floor(share * 100)} %)`)
        }
      }
    }
    // The result reports what is wrong with the connection.
    show().catch(() => {})
    return await result.finally(() => (isOver = true))
  }

  /** Passes the command's exit code on. After Ctrl-C, it says what continues: `work`, such as `to delete the keys`. */
  ended(code: ExitCode, work: string): ExitCode {
    if (code !== ExitCode.interrupted) return code
    const name = printable(this.#member?.name ?? '')
    this.#surroundings.terminal.warn(
      this.#member === undefined
        ? 'Interrupted. Nothing was changed'
        : `Interrupted, but ${name} continues ${work}. The event log of the dashboard shows the result`,
    )
    return code
  }
}
