import type { AdminQuestions } from './requests.js'

type Progress = AdminQuestions['progress']['answer']

/** The long tasks that this member is running for commands, by the numbers that those have chosen. */
export class RunningTasks {
  readonly #tasks = new Map<number | undefined, () => Progress>()

  async run<T>(id: number | undefined, progress: () => Progress, work: () => Promise<T>): Promise<T> {
    this.#tasks.set(id, progress)
    return await work().finally(() => this.#tasks.delete(id))
  }

  progressOf(id: number | undefined): Progress {
    return this.#tasks.get(id)?.() ?? {}
  }
}
