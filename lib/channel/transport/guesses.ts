import type { Clock, Endpoint } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { DialResult } from '../membership/dial-book.js'
import type { Hello } from '../wire/messages.js'
import { type DialContext, OutgoingConnection } from './outgoing-connection.js'

/** One byte short of the header of a TLS record, so a member that encrypts waits. To any other it is the length of too large a frame. */
const PARTIAL_TLS_HEADER = Uint8Array.of(0x16, 3, 1, 0)

/** Shakes hands at addresses that nobody has listed. They may belong to another group, so neither end reports a failure. */
export class Guesses {
  readonly #context: DialContext
  readonly #isEncrypted: boolean
  readonly #open = new Set<{ destroy(): void }>()

  constructor(context: DialContext, isEncrypted: boolean) {
    const { clock, network } = context
    this.#context = {
      ...context,
      clock: withoutHold(clock),
      network: { connect: (endpoint, timeoutMs, handlers) => network.connect(endpoint, timeoutMs, handlers, true) },
    }
    this.#isEncrypted = isEncrypted
  }

  /** `listedPort`: see `Hello.listedPort`. `settled` is called once, unless `stop` comes first. */
  ask(endpoint: Endpoint, listedPort: number, settled: (result: DialResult) => void): void {
    if (this.#isEncrypted) return this.#greet(endpoint, listedPort, settled)
    // A member that encrypts would warn of a hello in clear text. So only an end that rejects TLS without a word gets one.
    const { clock, network, dialTimeoutMs } = this.#context
    let hasResponded = false
    const stream = network.connect(endpoint, dialTimeoutMs, {
      data() {
        hasResponded = true
        stream.destroy()
      },
      closed: end => {
        timeout.cancel()
        if (!this.#open.delete(stream)) return
        if (hasResponded) settled({ kind: 'failed', end: 'protocol' })
        else if (end === 'end' || end === 'reset') this.#greet(endpoint, listedPort, settled)
        else settled({ kind: 'failed', end: end === 'local' ? 'timeout' : end })
      },
    })
    const timeout = new TimeLimit(clock, dialTimeoutMs, () => stream.destroy())
    this.#open.add(stream)
    stream.write(PARTIAL_TLS_HEADER)
  }

  stop(): void {
    const open = [...this.#open]
    this.#open.clear()
    for (const connection of open) connection.destroy()
  }

  #greet(endpoint: Endpoint, listedPort: number, settled: (result: DialResult) => void): void {
    const hello = (): Hello => {
      const usual = this.#context.hello('probe')
      // The other end would try to join a caller that may own sessions.
      return { ...usual, member: { ...usual.member, isGuest: true }, listedPort }
    }
    const context = { ...this.#context, hello }
    const connection = new OutgoingConnection(context, endpoint, 'probe', context.dialTimeoutMs, result => {
      if (!this.#open.delete(connection)) return
      if (result.kind === 'welcome') connection.end()
      settled(result)
    })
    this.#open.add(connection)
  }
}

/** A script must be able to exit while another program keeps a guess waiting. */
function withoutHold(clock: Clock): Clock {
  return new Proxy(clock, {
    get: (_clock, name) => (name === 'hold' ? undefined : Reflect.get(clock, name)?.bind(clock)),
  })
}
