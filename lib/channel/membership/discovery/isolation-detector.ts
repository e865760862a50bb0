import type { Clock, Endpoint, StreamEnd } from '../../../base/runtime/runtime.js'
import { listed, warn } from '../../../base/warnings.js'
import { addressText, isLoopback } from '../address-text.js'
import type { DialResult } from '../dial-book.js'
import type { Member } from '../member.js'

/** Parts of a list that a warning names. The event has all of them. */
const NAMED_MAX = 5

/** Why a member believes that it should not be alone; the event `alone` carries it. */
export interface AloneReport {
  /** Where this member listens, as others are told. */
  readonly local: Member
  readonly group: string
  /** The addresses and names it asked, and the last response of each, in words. */
  readonly asked: readonly { readonly address: string; readonly answer: string }[]
  /** Who else is on the network but cannot be a member, in words: other groups, other versions. */
  readonly heard: readonly string[]
}

/** What the detector needs to know of its member. */
export interface IsolationDeps {
  readonly clock: Clock
  readonly group: string
  local(): Member
  /** Runs something later, unless the member has ended by then. */
  after(delayMs: number, run: () => void): void
  alone(report: AloneReport): void
}

/** An address or a name that does not lead to a member. */
interface Failure {
  /** Unset for a name. */
  readonly endpoint: Endpoint | undefined
  readonly answer: string
  readonly sinceMs: number
}

/** From the first sign that others should be there to the report. */
const PATIENCE_MS = 5_000
/** Addresses, and groups, that are remembered; the first ones, since they are as good as any. */
const ASKED_MAX = 1_024
const HEARD_MAX = 32
const TEXT_MAX = 300

const STOPPED = 'a wrong address or a stopped member'
const MODE = 'a server in the mode standalone or client'
const FIREWALL = 'a firewall'
const KEYS = 'another secret, group or tls'
const OTHER_SERVER = 'another kind of server on that port'

const REFUSES = 'refuses connections'
const SILENT = 'does not respond'
const UNREACHABLE = 'cannot be reached'
const CLOSES = 'closes the connection'
const UNTRUSTED = 'fails the TLS handshake'
const OTHER_PROTOCOL = 'speaks another protocol'
const ENDS: { readonly [end in StreamEnd | 'protocol']: string } = {
  refused: REFUSES,
  timeout: SILENT,
  unreachable: UNREACHABLE,
  reset: CLOSES,
  end: CLOSES,
  local: SILENT,
  protocol: OTHER_PROTOCOL,
  untrusted: UNTRUSTED,
}

/** Each response fits several causes, which the member cannot tell apart. */
const CAUSES: ReadonlyMap<string, readonly string[]> = new Map([
  [REFUSES, [STOPPED, MODE, FIREWALL]],
  [SILENT, [STOPPED, FIREWALL, OTHER_SERVER, 'a member that is overloaded or paused']],
  [UNREACHABLE, [STOPPED, FIREWALL]],
  [CLOSES, [KEYS, OTHER_SERVER]],
  [UNTRUSTED, [KEYS, OTHER_SERVER]],
  [OTHER_PROTOCOL, [OTHER_SERVER]],
])

/**
 * Notes what a member that is alone hears, and reports it once. A single server on purpose gets no report: it takes a
 * wrong response from an address that was asked, or another group or version on the network. It keeps noting the responses until
 * the member has met a server of another host.
 */
export class IsolationDetector {
  readonly #deps: IsolationDeps
  readonly #asked = new Map<string, Failure>()
  readonly #heard = new Set<string>()
  /** How far the report is. */
  #state: 'waiting' | 'noticed' | 'over' = 'waiting'
  #met: 'nobody' | 'own host' | 'other host' = 'nobody'

  constructor(deps: IsolationDeps) {
    this.#deps = deps
  }

  responded(endpoint: Endpoint, response: DialResult): void {
    if (response.kind === 'failed') this.noticed(endpoint, ENDS[response.end])
    else if (response.kind === 'refused' && response.reason === 'group')
      this.noticed(endpoint, 'belongs to another group')
    else if (response.kind === 'refused' && response.reason === 'protocol')
      this.noticed(endpoint, `has another version of the protocol (${response.detail})`)
    else if (response.kind === 'refused' && (response.reason === 'clock' || response.reason === 'limit'))
      this.noticed(endpoint, `refuses this member: ${response.detail}`)
    // A member that starts or stops, or this member itself, is no reason to expect another. A command only borrows the port.
    else if (response.kind !== 'welcome' || response.welcome.member.isClient !== true)
      this.#asked.delete(addressText(endpoint))
  }

  /** Notes why an address or a name did not lead to a member. */
  noticed(asked: Endpoint | string, why: string): void {
    const [address, endpoint] = typeof asked === 'string' ? [printable(asked)] : [printable(addressText(asked)), asked]
    if (this.#met === 'other host' || (this.#asked.size >= ASKED_MAX && !this.#asked.has(address))) return
    const sinceMs = this.#asked.get(address)?.sinceMs ?? this.#deps.clock.monotonic()
    this.#asked.set(address, { endpoint, answer: printable(why), sinceMs })
    this.#wait()
  }

  /** A name that had failed has addresses now. */
  resolved(name: string): void {
    this.#asked.delete(printable(name))
  }

  /** Somebody is there who cannot be a member. */
  heard(what: string): void {
    if (this.#state === 'over' || this.#heard.size >= HEARD_MAX) return
    this.#heard.add(printable(what))
    this.#wait()
  }

  /** Call when another member has joined. From then on, the membership events replace the report. */
  joined({ host, isClient }: Member): void {
    this.#state = 'over'
    this.#heard.clear()
    if (isClient === true || this.#met === 'other host') return
    this.#met = host === this.#deps.local().host ? 'own host' : 'other host'
    if (this.#met === 'other host') this.#asked.clear()
  }

  /** See `GroupView.unmetPeers`. `isAwaited` gets whether this member has met a server of its own host. */
  unmetPeers(isAwaited: (endpoint: Endpoint, hasMetOwnHost: boolean) => boolean): string | undefined {
    const dueMs = this.#deps.clock.monotonic() - PATIENCE_MS
    const responses = [...this.#asked]
      .filter(
        ([, { endpoint, sinceMs }]) => sinceMs <= dueMs && (!endpoint || isAwaited(endpoint, this.#met === 'own host')),
      )
      .map(([address, { answer }]) => `${address} ${answer}`)
    return responses.length === 0 ? undefined : listed(responses, NAMED_MAX, '; ')
  }

  #wait(): void {
    if (this.#state !== 'waiting') return
    this.#state = 'noticed'
    this.#deps.after(PATIENCE_MS, () => this.#report())
  }

  #report(): void {
    if (this.#state !== 'noticed') return
    this.#state = 'waiting'
    if (this.#asked.size === 0 && this.#heard.size === 0) return
    const report: AloneReport = {
      local: this.#deps.local(),
      group: this.#deps.group,
      asked: [...this.#asked].map(([address, { answer }]) => ({ address, answer })),
      heard: [...this.#heard],
    }
    this.#state = 'over'
    this.#deps.alone(report)
  }
}

/** Much of this comes from the network and goes into logs. */
function printable(text: string): string {
  return text.replace(/\p{C}/gu, '?').slice(0, TEXT_MAX)
}

/** Says by a process warning that this member is alone, and what may be wrong. */
export function warnAlone(report: AloneReport): void {
  warn('TRIBELINE_ALONE', textOf(report))
}

function textOf({ local, group, asked, heard }: AloneReport): string {
  const responses = asked.map(({ address, answer }) => `${address} ${answer}`)
  const causes = new Set(asked.flatMap(({ answer }) => CAUSES.get(answer) ?? []))
  return [
    `The member ${local.name} has found no other of its group, ${JSON.stringify(group)}, and keeps looking`,
    `It is announced at ${addressText(local)}${isLoopback(local.host) ? ', which only this host reaches' : ''}`,
    responses.length > 0
      ? `Of the addresses it asked, ${listed(responses, NAMED_MAX, '; ')}`
      : 'It knows no other address to ask (membership.members, membership.dns)',
    heard.length > 0 ? `It hears ${listed(heard, NAMED_MAX, '; ')}` : 'It hears no other group or version',
    ...(causes.size > 0 ? [`Check for ${[...causes].join('; ')}`] : []),
    'If the others use another address of this host, such as that of a VPN that comes up late, set receiver.address to it',
  ].join('. ')
}
