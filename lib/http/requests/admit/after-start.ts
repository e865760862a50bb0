import type { ServerResponse } from 'node:http'
import type { Lazy } from '../../../base/collections/lazy.js'
import { EagerStart } from '../../../base/eager-start.js'
import { SessionUnavailableError } from '../../../base/errors.js'
import { isNextBuild } from '../../../base/next-build.js'
import { callAfter } from '../after-wait.js'
import { isResponseOver, setHead } from '../respond/held-response.js'
import { UNAVAILABLE } from '../respond/refusal.js'
import type { SessionHost } from '../session-host.js'
import { checkSecrets } from '../session-options.js'

/** These options, once their cluster has started. */
export type Started<Options> = Options & { readonly cluster: SessionHost }

/** An {@link EagerStart} for which Node's responses can wait. */
export class AfterStart<T, Host extends object = SessionHost> extends EagerStart<T, Host> {
  /** Calls `run` after the start. If that fails, it responds with status 503. */
  delay(res: ServerResponse, run: (value: T) => void): void {
    callAfter(this.wait(), value => {
      if (isResponseOver(res)) return
      if (value !== undefined) return run(value)
      setHead(res, UNAVAILABLE)
      res.end()
    })
  }
}

/** A gate for these options. `check` finds wrong options at once, as far as that needs no cluster. */
export function gateAfterStart<
  Options extends { readonly cluster: Lazy<SessionHost>; readonly secret?: unknown },
  Gate,
>(options: Options, check: (options: Options) => void, make: (options: Started<Options>) => Gate): AfterStart<Gate> {
  check(options)
  // A build runs without the secrets of the servers.
  if (!isNextBuild()) checkSecrets(options)
  return new AfterStart(options.cluster, cluster => make({ ...options, cluster }))
}

/** The warning `TRIBELINE_START_FAILED` says why. */
export function startFailed(): SessionUnavailableError {
  return new SessionUnavailableError('The cluster has not started')
}
