import { InvalidStateError } from '../base/errors.js'

/** Calls `send`, and ignores its error if the channel has stopped. Timers and requests can outlast a channel. */
export function unlessStopped(send: () => void): void {
  try {
    send()
  } catch (error) {
    if (!(error instanceof InvalidStateError)) throw error
  }
}
