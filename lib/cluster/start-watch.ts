import type { Clock, Timer } from '../base/runtime/runtime.js'
import { Warnings, warn } from '../base/warnings.js'
import type { Channel } from '../channel/channel.js'
import type { SessionLayer } from './session-layer.js'

const REPORT_AFTER_MS = 5_000
const NAMED_MAX = 5

/** Says in process warnings what a slow start waits for, once for each reason, and if the member starts without some peers. */
export class StartWatch {
  readonly #reason: () => string
  readonly #member: string
  readonly #layer: SessionLayer
  #isSlow = false
  #timer: Timer

  constructor(clock: Clock, layer: SessionLayer, channel: Channel) {
    const member = `The member ${channel.local.name}`
    const warnings = new Warnings()
    this.#member = member
    this.#layer = layer
    this.#reason = () => awaitedAtStart(layer, channel)
    const check = (): void => {
      const awaited = this.#reason()
      this.#isSlow = true
      warnings.emit('TRIBELINE_WAITING', `${member} has not started: it waits for ${awaited}`, awaited)
      this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    }
    this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    layer.replicated.scope.onAwait = (phase, peers) => {
      const response = `a response from ${listed(peers)}`
      const effect = 'It may lack sessions, so requests with an unknown session id get 503 for up to a minute'
      if (phase === 'waiting') warn('TRIBELINE_WAITING', `${member} waits for ${response} before it starts`)
      else warn('TRIBELINE_INCOMPLETE', `${member} starts without ${response}. ${effect}`)
    }
  }

  /** Undefined in the first seconds, and after the start. */
  get waitsFor(): string | undefined {
    return this.#isSlow ? this.#reason() : undefined
  }

  /** Call when the member starts to serve. */
  started(): void {
    const { topology, store } = this.#layer.backend
    const placement = topology.placement()
    if (placement === undefined || (store.ready && placement.incomplete === 0)) return
    const lack =
      placement.incomplete === 0
        ? 'its own copies are not complete'
        : `${placement.incomplete} of ${placement.partitions} partitions lack copies`
    const effect = 'It serves the sessions that it can reach'
    warn(
      'TRIBELINE_INCOMPLETE',
      `${this.#member} starts although ${lack}. It has waited in vain for ${this.#reason()}. ${effect}`,
    )
  }

  stop(): void {
    this.#timer.cancel()
    this.#isSlow = false
  }
}

/** What a member that has not started waits for, as the end of a sentence. */
function awaitedAtStart(
  { backend: { topology }, replicated, storage }: SessionLayer,
  { local, hosts }: Channel,
): string {
  const { replica } = replicated.scope
  if (storage?.isReading === true) return 'its disk to be read'
  const disks = replica.kept.awaited.pending
  if (disks.length > 0) return `${listed(disks)}, whose disk may have newer sessions (option awaitMembersMs)`
  if (replica.ready && topology.foreign !== undefined) {
    const { product, members } = topology.foreign.status()
    return `the sessions of the ${product} cluster${members.length === 0 ? '' : ` (${listed(members.map(({ address }) => address))})`}`
  }
  const unreached = topology.unreached?.() ?? []
  if (unreached.length > 0) return `a working link between ${local.name} and ${listed(unreached)}`
  const owners = [local, ...hosts].filter(({ id }) => topology.weightOf?.(id) !== 0)
  if (owners.length === 0) return 'a session server, because every member that it has found has sessions.weight 0'
  const donors = (replica.ready ? owners : hosts).filter(({ id }) => id !== local.id).map(({ name }) => name)
  return donors.length === 0 ? 'other members to respond' : `${listed(donors)} to respond and to finish copying`
}

function listed(names: readonly string[]): string {
  const rest = names.length - NAMED_MAX
  return names.slice(0, NAMED_MAX).join(', ') + (rest > 0 ? ` and ${rest} more` : '')
}
