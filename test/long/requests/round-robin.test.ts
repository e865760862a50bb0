import { LIBRARIES } from '../../balancers/counter-libraries.js'
import { testRoundRobin } from '../../helpers/round-robin-tests.js'

testRoundRobin([
  { delayMs: 0 },
  // So far apart that without the cookie almost every request would see an old state.
  ...LIBRARIES.map(library => ({ delayMs: 50, library })),
  ...[undefined, ...LIBRARIES].map(library => ({ delayMs: 5, library, isPartitioned: true })),
])
