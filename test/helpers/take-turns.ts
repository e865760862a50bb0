import test from 'ava'

/** Lets only `limit` tests of this worker run at once. AVA would start all, and they would take the time of each other. */
export function takeTurns(limit: number): void {
  const waiting: (() => void)[] = []
  let running = 0
  test.beforeEach(async () => {
    if (++running > limit) await new Promise<void>(start => waiting.push(start))
  })
  test.afterEach.always(() => {
    running--
    waiting.shift()?.()
  })
}
