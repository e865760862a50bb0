import {
  ANOTHER_SECRET,
  NO_TLS,
  REJECTS_CERTIFICATE,
  UNEXPECTED_CERTIFICATE,
} from '../../base/runtime/refusal-reasons.js'
import type { Endpoint } from '../../base/runtime/runtime.js'
import { Warnings } from '../../base/warnings.js'

/** Keys are derived from the secret and the group, so a wrong key does not tell which one differs. */
export const OTHER_KEYS = 'another secret or group'

const TEXTS: ReadonlyMap<string, string> = new Map([
  [ANOTHER_SECRET, `has ${OTHER_KEYS}, or is not a member: the TLS handshake fails`],
  [REJECTS_CERTIFICATE, `${REJECTS_CERTIFICATE}, lacks the option tls, or is not a member: the TLS handshake fails`],
  [NO_TLS, `${NO_TLS}, so it is another kind of server, or a member without encryption`],
  [
    UNEXPECTED_CERTIFICATE,
    `${UNEXPECTED_CERTIFICATE}, so it is another kind of server, or a member with the option tls`,
  ],
])

/** Counts connections and datagrams that were not accepted, and warns once for each host and reason. */
export class Refusals {
  readonly #name: () => string
  readonly #counts: Record<string, number> = {}
  readonly #warnings = new Warnings()

  /** `name`: the member that refuses. */
  constructor(name: () => string) {
    this.#name = name
  }

  /** How many, by reason. */
  get counts(): Readonly<Record<string, number>> {
    return { ...this.#counts }
  }

  /** `why`: a clause about the other end. */
  count(why: string): void {
    this.#counts[why] = (this.#counts[why] ?? 0) + 1
  }

  /** Counts a connection, and says why there is none. */
  connection({ host }: Endpoint, why: string): void {
    this.count(why)
    const warning = `The member ${this.#name()} has no connection with ${host || 'a host'}, which ${refusalText(why)}`
    this.#warnings.emit('TRIBELINE_REFUSED', warning, warning)
  }
}

/** A reason as people read it, with all the causes that fit it. */
export function refusalText(why: string): string {
  return TEXTS.get(why) ?? why
}
