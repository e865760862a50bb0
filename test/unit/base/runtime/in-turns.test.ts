import test from 'ava'
import * as fc from 'fast-check'
import { PER_TURN, sortedInTurns } from '../../../../lib/base/runtime/in-turns.js'

test('sortedInTurns gives the order of a plain sort, and reads few strings in each turn', async t => {
  const lengths = fc.constantFrom(0, 1, PER_TURN.keys - 1, PER_TURN.keys, 3 * PER_TURN.keys + 5)
  const property = fc.property(lengths, fc.array(fc.string(), { minLength: 1 }), async (length, words) => {
    const texts = Array.from({ length }, (_, at) => `${words[at % words.length]}${(at * 7_919) % 1_000}`)
    let turns = 0
    const soon = (run: () => void): void => {
      turns++
      run()
    }
    t.is([...(await sortedInTurns({ soon }, texts))].join(), texts.sort().join())
    t.is(turns, Math.floor(length / PER_TURN.keys))
  })
  await fc.assert(property, { numRuns: 20 })
})
