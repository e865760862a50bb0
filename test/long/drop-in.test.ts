import test from 'ava'
import { compareCarelessHandlers } from '../conformance/careless-handlers.js'
import { compareWithExpressSession } from '../conformance/drop-in-comparison.js'

for (const seed of [2, 3, 4, 5]) {
  test.serial(`generated requests have the same results as with express-session, seed ${seed}`, t =>
    compareWithExpressSession(t, seed, 250),
  )
}

test.serial('careless handlers have the same results as with express-session, in 100 visits', t =>
  compareCarelessHandlers(t, 2, 100),
)
