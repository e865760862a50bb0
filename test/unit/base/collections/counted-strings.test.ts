import test from 'ava'
import * as fc from 'fast-check'
import { CountedStrings } from '../../../../lib/base/collections/counted-strings.js'

test('a text keeps its number while it is in use, and the numbers stay small', async t => {
  const step = fc.tuple(fc.constantFrom('a', 'b', 'c', 'd'), fc.boolean())
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), steps => {
      const texts = new CountedStrings()
      const model = new Map<string, { readonly number: number; uses: number }>()
      for (const [text, takes] of steps) {
        const known = model.get(text)
        if (takes) {
          const number = texts.take(text)
          if (number !== (known?.number ?? number) || number > 3) return false
          model.set(text, { number, uses: (known?.uses ?? 0) + 1 })
        } else if (known !== undefined) {
          texts.release(known.number)
          if (--known.uses === 0) model.delete(text)
        }
        for (const [one, { number }] of model) if (texts.text(number) !== one) return false
      }
      return true
    }),
  )
  t.pass()
})
