import { positive, type RulesOf, resolve } from '../../base/options.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { Interceptor, InterceptorContext, Suspicion } from '../interceptor.js'
import type { SuspicionVerdict } from '../membership/member-table-types.js'

/** How a suspicion is verified. */
export interface TcpFailureDetectorOptions {
  /** Milliseconds to wait for a response. Default 1,000. */
  readonly echoTimeoutMs?: number
}

const RULES: RulesOf<Required<TcpFailureDetectorOptions>> = {
  echoTimeoutMs: positive(1_000),
}

/** The detector, with its counters. */
export interface TcpFailureDetector extends Interceptor {
  /** Verifications since the start, by what they found. */
  readonly verdicts: Readonly<Record<SuspicionVerdict, number>>
}

/** A connection that was accepted and then cut is followed by another after this time. */
const PROBE_AGAIN_MS = 20
const PROBES_MAX = 10

/**
 * Sends a suspect an echo over its control connection and over a new one; any response means alive. The process itself responds, so
 * one that is stopped is found out, unlike with Tribes' TcpFailureDetector. If the new connection is refused, that
 * decides, except after mere silence: then the old connection may still respond. A member that says it leaves is only
 * asked over a new connection. Make one for each channel.
 *
 * @throws {InvalidOptionError} which option, what is allowed, what came
 */
export function tcpFailureDetector(options: TcpFailureDetectorOptions = {}): TcpFailureDetector {
  const { echoTimeoutMs } = resolve(RULES, options)
  let context: InterceptorContext | undefined
  const verdicts = { alive: 0, refused: 0, silent: 0, hung: 0 }

  return {
    name: 'tcpFailureDetector',
    verdicts,
    start(given) {
      context = given
    },
    stop() {
      context = undefined
    },
    memberSuspected(suspicion, verdict, next) {
      if (!context) return next(suspicion, verdict)
      const given = context
      const asked = { suspicion, timeoutMs: echoTimeoutMs, running: () => context === given }
      verify(given, asked, result => {
        verdicts[result]++
        verdict(result)
      })
    },
  }
}

interface Verification {
  readonly suspicion: Suspicion
  readonly timeoutMs: number
  running(): boolean
}

function verify(
  context: InterceptorContext,
  { suspicion: { member, why }, timeoutMs, running }: Verification,
  decided: (verdict: SuspicionVerdict) => void,
): void {
  const limit = new TimeLimit(context.clock, timeoutMs)
  let done = false
  let echoFailed = why === 'leaving'
  let probed: SuspicionVerdict | undefined
  const decide = (result: SuspicionVerdict): void => {
    if (done) return
    done = true
    limit.cancel()
    decided(result)
  }
  const judge = (): void => {
    // After the end of a connection a refused dial is certain; in mere silence the old connection may still respond.
    if (probed === 'alive' || (probed === 'refused' && why !== 'silence')) decide(probed)
    else if (echoFailed && probed) decide(probed)
  }
  if (why !== 'leaving') {
    context.echo(member, timeoutMs, responded => {
      if (responded) return decide('alive')
      echoFailed = true
      judge()
    })
  }
  const probe = (count: number): void => {
    context.probe(member, limit.leftMs, result => {
      if (done) return
      // The connection was closed early. The system does that for a process that is ending, so this one does not hang.
      const cut = result === 'hung' && limit.leftMs > PROBE_AGAIN_MS
      if (cut && count < PROBES_MAX) {
        context.clock.setTimer(PROBE_AGAIN_MS, () => {
          if (!done && running()) probe(count + 1)
        })
        return
      }
      probed = result
      judge()
    })
  }
  probe(1)
}
