import test from 'ava'
import { compareWithExpressSession } from '../../conformance/drop-in-comparison.js'
import { sampleOf } from '../../helpers/seed.js'

for (const seed of sampleOf([2, 3, 4, 5])) {
  test.serial(`generated requests have the same results as with express-session, seed ${seed}`, t =>
    compareWithExpressSession(t, seed, 250),
  )
}
