/** How far a long task is. Empty if it is not running. */
export interface Progress {
  /** The keys or sessions that it has removed. */
  readonly done?: number
  /** From 0 to 1. Missing if that is not known. */
  readonly share?: number
}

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
