import { testRoundRobin } from '../../helpers/round-robin-tests.js'

// 50 ms are so far apart that without the cookie almost every request would see an old state.
testRoundRobin([{ delayMs: 50 }])
