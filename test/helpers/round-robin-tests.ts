import test from 'ava'
import type { LibraryName } from '../balancers/counter-libraries.js'
import { CounterNodes } from '../balancers/counter-nodes.js'
import { roundRobin } from '../balancers/round-robin.js'

const NONE_WRONG = { staleReads: 0, lostUpdates: 0, errors: 0, sessionsThatDiffer: 0 }

/** How the processes are set up. */
export interface RoundRobinCase {
  /** Milliseconds that a message between two processes takes. */
  readonly delayMs: number
  /** Default: our own middleware. */
  readonly library?: LibraryName | undefined
  /** Whether each session lies on two of four processes, and not on all three. */
  readonly isPartitioned?: boolean
}

/** Declares a test for each case. */
export function testRoundRobin(cases: readonly RoundRobinCase[]): void {
  for (const { delayMs, library, isPartitioned } of cases) {
    const setUp = `${delayMs} ms apart${isPartitioned ? ', two copies of each session' : ''}`
    test.serial(
      `${library ?? 'our middleware'}: clients that change the process with every request miss nothing, ${setUp}`,
      async t => {
        const nodes = await CounterNodes.start(isPartitioned ? ['a', 'b', 'c', 'd'] : ['a', 'b', 'c'], {
          ack: 'none',
          catchUpMs: 5_000,
          hasToken: true,
          delayMs,
          library,
          isPartitioned,
        })
        try {
          const outcome = await roundRobin({ sessions: 20, requests: 400, ports: nodes.ports, nodePorts: nodes.ports })
          t.deepEqual(outcome.wrong, NONE_WRONG)
          const { waits, refusedTokens } = await nodes.stats()
          t.true(delayMs === 0 || isPartitioned === true || waits > 100)
          t.is(refusedTokens, 0)
        } finally {
          await nodes.stop()
        }
      },
    )
  }
}
