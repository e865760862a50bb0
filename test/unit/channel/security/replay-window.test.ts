import test from 'ava'
import * as fc from 'fast-check'
import { ReplayWindow } from '../../../../lib/channel/security/replay-window.js'

test('a number is taken once, in any order, unless it is 32 or more behind the newest', async t => {
  const numbers = fc.array(fc.nat({ max: 100 }), { maxLength: 200 })
  await fc.assert(
    fc.property(numbers, all => {
      const window = new ReplayWindow()
      const taken = new Set<number>()
      let newest = -1
      for (const number of all) {
        const isNew = !taken.has(number) && number > newest - 32
        if (window.take(number) !== isNew) return false
        if (isNew) taken.add(number)
        newest = Math.max(newest, number)
      }
      return true
    }),
  )
  t.pass()
})
