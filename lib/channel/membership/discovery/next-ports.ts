import type { Clock, Endpoint } from '../../../base/runtime/runtime.js'
import type { Welcome } from '../../wire/messages.js'
import { addressText, isLoopback, PORT_MAX } from '../address-text.js'
import type { DialResult } from '../dial-book.js'

/** So many ports after a listed one are asked. A reload moves a member by at most the number of members on its host. */
const NEXT_PORTS = 8
const AT_ONCE_MAX = 64
/** A member may be paused. Together, the attempts last about as long as a new member stays unready for an address that refuses. */
const ATTEMPTS = 3
/** A start waits this long for a guess. That is less than the shortest start, so a program that never responds does not prolong it. */
const AWAITED_MS = 500

/** What {@link NextPorts} needs to know of its member. */
export interface NextPortsDeps {
  readonly clock: Clock
  /** See `TransportPort.guess`. */
  guess(endpoint: Endpoint, listedPort: number, settled: (response: DialResult) => void): void
  isListed(endpoint: Endpoint): boolean
  /** Whether this member or one that it knows has this address. */
  isKnown(endpoint: Endpoint): boolean
  /** Whether a guess is repeated after a timeout. An attempt to connect would keep a script from exiting. */
  repeats(): boolean
  met(endpoint: Endpoint, welcome: Welcome): void
}

interface Guess {
  readonly endpoint: Endpoint
  readonly listedPort: number
  readonly sinceMs: number
  attempts: number
}

/**
 * Looks for members that have found their listed port taken, as they do in a reload, and have taken one of the next ports. It asks
 * when a listed port begins to refuse, and not again while that lasts: a member that starts later does its own search.
 * Only a welcome counts, because anything may listen on those ports.
 */
export class NextPorts {
  readonly #deps: NextPortsDeps
  /** The listed addresses that have refused ever since their next ports were asked. */
  readonly #refusing = new Map<string, Endpoint>()
  /** The listed addresses that have led to this member. Those of a load balancer do so again and again. */
  readonly #own = new Map<string, Endpoint>()
  readonly #open = new Map<string, Guess>()
  readonly #queue: Guess[] = []
  #active = 0

  constructor(deps: NextPortsDeps) {
    this.#deps = deps
  }

  /** The addresses for which a start should still wait. */
  get pending(): Endpoint[] {
    const nowMs = this.#deps.clock.monotonic()
    return [...this.#open.values()].flatMap(({ endpoint, sinceMs }) => (nowMs - sinceMs < AWAITED_MS ? endpoint : []))
  }

  /** Call with the result of each dial that was no guess. */
  dialled(endpoint: Endpoint, result: DialResult): void {
    if (result.kind === 'refused' && result.reason === 'self') this.ledHere(endpoint)
    else if (isVacant(endpoint, result)) this.#askOnce(this.#refusing, endpoint)
    else this.#refusing.delete(addressText(endpoint))
  }

  /** This member has the address itself, so its predecessor may be on one of the next ports. */
  ledHere(endpoint: Endpoint): void {
    this.#askOnce(this.#own, endpoint)
  }

  #askOnce(asked: Map<string, Endpoint>, listed: Endpoint): void {
    const { clock, isListed, isKnown } = this.#deps
    if (asked.has(addressText(listed)) || !isListed(listed)) return
    // DNS may list ever new addresses.
    for (const [address, endpoint] of asked) if (!isListed(endpoint)) asked.delete(address)
    asked.set(addressText(listed), listed)
    for (const endpoint of portsAfter(listed)) {
      if (this.#open.has(addressText(endpoint)) || isListed(endpoint) || isKnown(endpoint)) continue
      const guess = { endpoint, listedPort: listed.port, sinceMs: clock.monotonic(), attempts: 0 }
      this.#open.set(addressText(endpoint), guess)
      this.#queue.push(guess)
    }
    this.#ask()
  }

  #ask(): void {
    while (this.#active < AT_ONCE_MAX) {
      const guess = this.#queue.shift()
      if (guess === undefined) return
      this.#active++
      guess.attempts++
      this.#deps.guess(guess.endpoint, guess.listedPort, result => this.#responded(guess, result))
    }
  }

  #responded(guess: Guess, result: DialResult): void {
    const isUnanswered = result.kind === 'failed' && result.end === 'timeout'
    this.#active--
    if (isUnanswered && guess.attempts < ATTEMPTS && this.#deps.repeats()) this.#queue.push(guess)
    else this.#open.delete(addressText(guess.endpoint))
    if (result.kind === 'welcome') this.#deps.met(guess.endpoint, result.welcome)
    this.#ask()
  }
}

/** Where a member may be that should be at this address. */
export function portsAfter({ host, port }: Endpoint): Endpoint[] {
  return Array.from({ length: Math.min(NEXT_PORTS, PORT_MAX - port) }, (_, at) => ({ host, port: port + 1 + at }))
}

/** Whether nothing listens at the address, or only a member that is about to go. */
export function isVacant({ host }: Endpoint, result: DialResult): boolean {
  if (result.kind === 'refused') return result.reason === 'stopping'
  // `localhost` may resolve to ::1 on a host without IPv6.
  return result.kind === 'failed' && (result.end === 'refused' || (result.end === 'unreachable' && isLoopback(host)))
}
