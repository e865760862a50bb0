import test from 'ava'
import { compareCarelessHandlers } from '../../conformance/careless-handlers.js'

test('careless handlers have the same results as with express-session, in 100 visits', t =>
  compareCarelessHandlers(t, 2, 100))
