import test from 'ava'
import { LIBRARIES } from '../balancers/counter-libraries.js'
import { CounterNodes } from '../balancers/counter-nodes.js'
import { roundRobin } from '../balancers/round-robin.js'
import { redisGroup } from './redis-group.js'

const NONE_WRONG = { staleReads: 0, lostUpdates: 0, errors: 0, sessionsThatDiffer: 0 }

for (const library of [undefined, ...LIBRARIES]) {
  test.serial(
    `${library ?? 'our middleware'}: clients that change the process with every request miss nothing`,
    async t => {
      const { redis } = await redisGroup(t)
      const options = {
        ack: 'none' as const,
        catchUpMs: 5_000,
        hasToken: true,
        delayMs: 0,
        library,
        redisPort: redis.port,
      }
      const nodes = await CounterNodes.start(['a', 'b', 'c'], options)
      try {
        const outcome = await roundRobin({ sessions: 20, requests: 400, ports: nodes.ports, nodePorts: nodes.ports })
        t.deepEqual(outcome.wrong, NONE_WRONG)
        t.is((await nodes.stats()).refusedTokens, 0)
      } finally {
        await nodes.stop()
      }
    },
  )
}
