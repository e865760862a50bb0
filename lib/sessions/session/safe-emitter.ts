import { EventEmitter } from 'node:events'

/** Maps event names to argument lists. */
type EventMap<T> = { [K in keyof T]: unknown[] }

/** An event emitter that calls `failed` if a listener throws or its promise rejects. The others still run. */
export class SafeEmitter<Events extends EventMap<Events>> {
  readonly #emitter = new EventEmitter()
  readonly #failed: (error: unknown, event: string) => void
  /** Whether a listener was ever added. Makes `hears` cheap without listeners. */
  #isHeard = false

  constructor(failed: (error: unknown, event: string) => void) {
    this.#failed = failed
    this.#emitter.setMaxListeners(0)
  }

  on<K extends keyof Events>(event: K, listener: (...args: Events[K]) => void): void {
    this.#isHeard = true
    this.#emitter.on(event as string, listener as (...args: unknown[]) => void)
  }

  once<K extends keyof Events>(event: K, listener: (...args: Events[K]) => void): void {
    this.#isHeard = true
    this.#emitter.once(event as string, listener as (...args: unknown[]) => void)
  }

  off<K extends keyof Events>(event: K, listener: (...args: Events[K]) => void): void {
    this.#emitter.off(event as string, listener as (...args: unknown[]) => void)
  }

  /** Whether the event has a listener. Without one, the caller need not create the event object. */
  hears(event: keyof Events): boolean {
    return this.#isHeard && this.#emitter.listenerCount(event as string) > 0
  }

  emit<K extends keyof Events>(event: K, ...args: Events[K]): void {
    for (const listener of this.#emitter.rawListeners(event as string)) {
      try {
        const result: unknown = listener.apply(this.#emitter, args)
        if (result instanceof Promise) result.catch(error => this.#failed(error, event as string))
      } catch (error) {
        this.#failed(error, event as string)
      }
    }
  }
}
