/** The pods of a Deployment. */
interface Pods {
  start(name: string): unknown
  isReady(name: string): boolean
  /** Sends SIGTERM, and resolves when the process has ended. */
  stop(name: string): Promise<unknown>
}

/**
 * Kubernetes' default rollout of eight pods: two more may exist, and two may be unavailable. Terminating pods do not count, so four
 * or more can stop together.
 */
export class RollingUpdate {
  /** The results of `Pods.stop` so far. */
  readonly stops: Promise<unknown>[] = []
  readonly #pods: Pods
  #old: string[]
  #next: string[] = []
  #started = 0

  constructor(pods: Pods, old: readonly string[]) {
    this.#pods = pods
    this.#old = [...old]
  }

  /** Call it until it returns true. */
  step(): boolean {
    const { start, isReady, stop } = this.#pods
    // Pods that are not ready stop first.
    this.#old.sort((a, b) => Number(isReady(a)) - Number(isReady(b)))
    while (this.#old.length > 0 && this.#old.length + this.#next.filter(isReady).length > 6)
      this.stops.push(stop(this.#old.shift()!))
    while (this.#next.length < 8 && this.#old.length + this.#next.length < 10) {
      this.#next.push(`new${++this.#started}`)
      start(this.#next.at(-1)!)
    }
    return this.#old.length === 0 && this.#next.every(isReady)
  }

  /** As `kubectl rollout undo`. */
  undo(): void {
    ;[this.#old, this.#next] = [this.#next, this.#old]
  }
}
