import test from 'ava'
import { Returns, SpareWeight } from '../../../../lib/http/balance/spare-weight.js'

/** The weight's part after each of `waits`, 15 s apart. */
function parts(spare: SpareWeight, waits: readonly number[], startMs = 0): number[] {
  return waits.map((waitMs, at) => {
    spare.note(waitMs, startMs + at * 15_000)
    return Math.round(spare.part * 100)
  })
}

test('the weight falls while requests wait, stays, and rises when they do not', t => {
  t.deepEqual(
    parts(new SpareWeight(50), [0, 60, 60, 30, 30, 5, 5, 5, 5, 5, 5]),
    [100, 70, 49, 49, 49, 59, 69, 79, 89, 99, 100],
  )
})

test('it never falls below a tenth', t => {
  t.is(
    parts(
      new SpareWeight(50),
      Array.from({ length: 20 }, () => 1_000),
    ).at(-1),
    10,
  )
})

test('each change has time to show its effect', t => {
  const spare = new SpareWeight(50)
  spare.note(60, 0)
  spare.note(60, 14_999)
  t.is(spare.part, 0.7)
})

test('a limit of 0 leaves the weight alone', t => {
  t.is(parts(new SpareWeight(0), [1_000, 1_000]).at(-1), 100)
})

test('clients that come back count if they are many, and come back again and again', t => {
  const inRounds = (...rounds: readonly [moves: number, returns: number][]): boolean | undefined => {
    const all = new Returns()
    return rounds.map(([moves, returns]) => all.add(moves, returns)).at(-1)
  }
  t.false(inRounds([1, 1], [1, 1], [2, 2]))
  t.true(inRounds([1, 1], [2, 2], [2, 2]))
  t.false(inRounds([30, 2], [30, 2], [30, 1]))
  t.false(inRounds([20, 15], [0, 5]), 'a server that did not answer for a moment')
  t.false(inRounds([20, 15], [0, 5], [5, 0], [5, 5]))
  t.true(inRounds([100_000, 0], [20, 10], [0, 5], [0, 5]), 'a load balancer that followed the cookie until now')
})
