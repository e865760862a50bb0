import { TribelineError } from '../../base/errors.js'
import { brand } from '../../base/library-copies.js'
import type { Member } from '../membership/member.js'
import type { RpcMissing } from './rpc-types.js'

const CAUSES = {
  rejected:
    'It has no handler of this name, is starting or shutting down, or is overloaded (make fewer calls at once, or raise sender.queueBytes)',
  'queue-full': 'Too many requests or messages are waiting',
  'no-member': 'It is not in the group',
  disappeared: 'It left or died, or the connection broke',
  timeout: 'It did not respond within timeoutMs',
  'not-awaited': 'The RPC or the channel was closed',
}

const NO_OWNER =
  'The call did not run, because no member has a handler of this name, or all of them drain or are silent'

/**
 * `RpcChannel.call` or `callOwner` got no value. If the handler threw, `cause` is an Error with the `message`, `code` and `status` of
 * what it threw.
 */
export class RpcError extends TribelineError {
  /** Who was called. Its `id` is empty if a key has no owner. */
  readonly member: Member
  /** `error`: the handler threw, or its value could not be sent. Otherwise as in {@link RpcMissing}. */
  readonly reason: RpcMissing['reason'] | 'error'
  /** If false, the handler did not run, so the call can safely be repeated. */
  readonly mayHaveRun: boolean
  /** What the handler threw. Undefined for any other `reason`. */
  declare cause?: Error & { code?: string | number; status?: number }

  /** @internal */
  constructor(failure: RpcMissing | { readonly member: Member; readonly error: string }, details: object = {}) {
    const what =
      'error' in failure
        ? `failed: ${failure.error}`
        : `${failure.mayHaveRun ? 'may have run' : 'did not run'}. ${CAUSES[failure.reason]}`
    const who = failure.member.name || failure.member.id
    const cause = 'error' in failure ? Object.assign(new Error(failure.error), details) : undefined
    super('RPC_FAILED', who === '' ? NO_OWNER : `The call to ${who} ${what}`, { cause })
    this.member = failure.member
    this.reason = 'error' in failure ? 'error' : failure.reason
    this.mayHaveRun = 'error' in failure || failure.mayHaveRun
  }
}

brand({ RpcError })
