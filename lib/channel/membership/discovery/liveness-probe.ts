import type { Clock, Endpoint, Network } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'

const HOLD_MS = 500
const CONNECT_MS = 2_500
/** A busy process needs several long turns to accept, read and close. With the dial before, this fits into `discoveryTimeoutMs`. */
const TIMEOUT_MS = 6_500
/** Begins a TLS record as well as a frame, so any member waits for more. It also makes a protocol-sniffing proxy connect. */
const FIRST_BYTE = 0x16

/**
 * Finds out whether a running process listens at an address, without a handshake and with small packets only. Such a process
 * keeps the connection open until this side closes it. A proxy without a backend closes earlier, and a paused process never does.
 *
 * @param network must not encrypt
 */
export function probeLiveness(
  { clock, network }: { readonly clock: Clock; readonly network: Network },
  endpoint: Endpoint,
  done: (isRunning: boolean) => void,
): void {
  let hasEnded = false
  const timeout = new TimeLimit(clock, TIMEOUT_MS, () => stream.destroy())
  const stream = network.connect(endpoint, CONNECT_MS, {
    opened() {
      stream.write(Uint8Array.of(FIRST_BYTE))
      new TimeLimit(clock, HOLD_MS, () => {
        hasEnded = true
        stream.end()
      })
    },
    data() {},
    closed(end) {
      timeout.cancel()
      done(hasEnded && (end === 'end' || end === 'reset'))
    },
  })
}
