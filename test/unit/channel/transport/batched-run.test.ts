import test from 'ava'
import { BatchedRun, sendEarly } from '../../../../lib/channel/transport/batched-run.js'
import { PlainClock } from '../../../helpers/plain-runtime.js'

class Turns extends PlainClock {
  readonly soons: (() => void)[] = []
  readonly nexts: (() => void)[] = []

  wall(): number {
    return 0
  }

  monotonic(): number {
    return 0
  }

  setTimer(): { cancel(): void } {
    return { cancel() {} }
  }

  soon(run: () => void): void {
    this.soons.push(run)
  }

  override next(run: () => void): void {
    this.nexts.push(run)
  }

  /** The code that runs now is done. */
  done(): void {
    for (const run of this.nexts.splice(0)) run()
  }

  endOfTurn(): void {
    for (const run of this.soons.splice(0)) run()
  }
}

test('the first is run when the code is done, all others of the turn once at its end', t => {
  const clock = new Turns()
  let runs = 0
  const prompt = new BatchedRun(clock, () => runs++)
  prompt.ask()
  prompt.ask()
  t.is(runs, 0)
  clock.done()
  t.is(runs, 1)
  for (let n = 0; n < 3; n++) {
    prompt.ask()
    clock.done()
  }
  t.is(runs, 1)
  clock.endOfTurn()
  t.is(runs, 2)
  t.deepEqual([clock.soons, clock.nexts], [[], []])
  // That run was shared, so the next one waits once.
  prompt.ask()
  clock.done()
  t.is(runs, 2)
  clock.endOfTurn()
  t.is(runs, 3)
  prompt.ask()
  clock.done()
  t.is(runs, 4)
  clock.endOfTurn()
  t.is(runs, 4)
})

test('the turn it ran in may be long over: then the second waits, and the third does not', t => {
  const clock = new Turns()
  let runs = 0
  const prompt = new BatchedRun(clock, () => runs++)
  for (let turn = 0; turn < 3; turn++) {
    prompt.ask()
    clock.done()
    t.is(runs, [1, 1, 3][turn] as number)
    clock.endOfTurn()
    t.is(runs, turn + 1)
  }
  prompt.renew()
  prompt.ask()
  clock.done()
  t.is(runs, 4)
  t.deepEqual([clock.soons, clock.nexts], [[], []])
})

test('what is asked for by the job itself is not lost', t => {
  const clock = new Turns()
  let runs = 0
  const prompt = new BatchedRun(clock, () => {
    if (++runs < 3) prompt.ask()
  })
  prompt.ask()
  clock.done()
  clock.endOfTurn()
  t.is(runs, 2)
  clock.done()
  clock.endOfTurn()
  t.is(runs, 3)
})

test('while runs at the end of a turn are shared, none goes ahead of them', t => {
  const clock = new Turns()
  let runs = 0
  const prompt = new BatchedRun(clock, () => runs++)
  const runsInTurn = (askers: number): number => {
    runs = 0
    prompt.renew()
    for (let left = askers; left > 0; left--) {
      prompt.ask()
      clock.done()
    }
    clock.endOfTurn()
    return runs
  }
  t.deepEqual([3, 3, 2, 1, 2].map(runsInTurn), [2, 1, 1, 1, 2])
})

test('sendEarly runs only the jobs that allow it and would not wait for the end of the turn, and each of them once', t => {
  const clock = new Turns()
  const runs: string[] = []
  const connection = new BatchedRun(clock, () => runs.push('connection'), true)
  const other = new BatchedRun(clock, () => runs.push('other'))
  connection.ask()
  other.ask()
  sendEarly()
  t.deepEqual(runs.splice(0), ['connection'])
  clock.done()
  t.deepEqual(runs.splice(0), ['other'])
  // The connection is busy now.
  for (let n = 0; n < 3; n++) {
    connection.ask()
    sendEarly()
  }
  t.deepEqual(runs, [])
  clock.endOfTurn()
  t.deepEqual(runs, ['connection'])
})
