/** Lets requests wait for a connection. */
export class Latch {
  /** Resolves at the next `release`. Undefined: nobody has to wait. */
  released: Promise<void> | undefined
  #resolve: (() => void) | undefined

  hold(): void {
    this.released ??= new Promise(resolve => {
      this.#resolve = resolve
    })
  }

  release(): void {
    this.released = undefined
    this.#resolve?.()
  }
}
