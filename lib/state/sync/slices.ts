/** Work on many keys leaves the event loop to others after so many, if each calls the application or waits for a receipt. */
export const SLICE = 50

/** Calls `run` for all items, a slice in each turn of the event loop. `soon` calls back in a later turn. */
export async function inSlices<T>(
  items: Iterable<T>,
  run: (item: T) => unknown,
  soon: (next: () => void) => void,
  size: number = SLICE,
): Promise<void> {
  let running: unknown[] = []
  for (const item of items) {
    if (running.push(run(item)) < size) continue
    await Promise.all([...running, new Promise<void>(soon)])
    running = []
  }
  await Promise.all(running)
}
