/** A promise, and the function that fulfils it. */
export interface PromiseWithFulfil {
  readonly promise: Promise<void>
  readonly fulfil: () => void
}

/** Node 20 lacks `Promise.withResolvers`. */
export function promiseWithFulfil(): PromiseWithFulfil {
  let fulfil = (): void => {}
  const promise = new Promise<void>(resolve => {
    fulfil = resolve
  })
  return { promise, fulfil }
}
