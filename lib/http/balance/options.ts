import { accepted, oneOf, portNumber, type RulesOf, resolve, text, wholeNumber } from '../../base/options.js'

/** How clients move between the members. */
export interface RebalanceOptions {
  /**
   * `cookie`: a client's route cookie is changed with a response, and its next request goes to the other member.
   * `redirect`: a client that asks for a page is sent there at once, with a redirect. Default: `cookie`.
   */
  readonly how?: 'cookie' | 'redirect'
  /** This member's share of the clients, compared with others: 0 to 100. 0: it should have none. Default: 1. */
  readonly weight?: number
  /**
   * If requests wait longer than this for the event loop, the weight falls until they do not, to a tenth at most. In
   * milliseconds. 0: it never falls. Default: 100.
   */
  readonly waitMs?: number
  /** Port on which HAProxy's `agent-check` can ask for the weight, as a percentage. Default: 0, it cannot. */
  readonly agentPort?: number
  /** Address for `agentPort`. Default: `127.0.0.1`. */
  readonly agentHost?: string
}

const RULES: RulesOf<Required<RebalanceOptions>> = {
  how: oneOf('cookie', 'cookie', 'redirect'),
  weight: wholeNumber(1, 0, 100),
  waitMs: wholeNumber(100, 0, 60_000),
  agentPort: portNumber(0, 0),
  agentHost: text('127.0.0.1', /^[\w.:%-]{1,255}$/, 'an IP address or a host name'),
}

/** Throws an InvalidOptionError if `rebalance.weight` cannot have this value. */
export function checkClientWeight(weight: unknown): void {
  accepted(RULES.weight, weight, 'weight')
}

/** Checks the options and fills in the defaults. Throws an InvalidOptionError. */
export function resolveRebalance(given: RebalanceOptions): Required<RebalanceOptions> {
  return resolve(RULES, given, 'rebalance.')
}
