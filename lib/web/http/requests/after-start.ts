import type { ServerResponse } from 'node:http'
import { derive, isReady, type Lazy } from '../../../base/collections/lazy.js'
import { Warnings } from '../../../base/warnings.js'
import { callAfter } from './after-wait.js'
import { isResponseOver, setHead } from './held-response.js'
import { UNAVAILABLE } from './refusal.js'
import type { SessionHost } from './session-host.js'

/** These options, with a cluster that may still be starting. */
export type WithLazyCluster<Options> = Omit<Options, 'cluster'> & {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Requests wait for its start. */
  readonly cluster: Lazy<SessionHost>
}

/** Something that needs a running cluster. The start begins at once, because a server without requests must hold copies too. */
export class AfterStart<T, Host extends object = SessionHost> {
  /** Undefined until the cluster has started. */
  now: T | undefined
  readonly #get: () => Promise<T>
  readonly #warnings = new Warnings()

  /** Throws what `make` throws, if the cluster is there already. */
  constructor(cluster: Lazy<Host>, make: (cluster: Host) => T) {
    this.#get = derive(cluster, (host: Host) => (this.now = make(host)))
    if (!isReady(cluster)) void this.wait()
  }

  /** Resolves with undefined if the start fails, which a warning reports. Never rejects. */
  wait(): Promise<T | undefined> {
    return this.#get().catch((error: unknown) => {
      const reason = error instanceof Error ? error.message : String(error)
      this.#warnings.emit(
        'TRIBELINE_START_FAILED',
        `Requests get status 503, because the start failed: ${reason}`,
        reason,
      )
      return undefined
    })
  }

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
export function gateAfterStart<Options extends { readonly cluster: SessionHost }, Gate>(
  options: WithLazyCluster<Options>,
  check: (options: Options) => void,
  make: (options: Options) => Gate,
): AfterStart<Gate> {
  check(options as unknown as Options)
  return new AfterStart(options.cluster, cluster => make({ ...options, cluster } as unknown as Options))
}
