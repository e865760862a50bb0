import { InvalidOptionError, InvalidStateError } from '../base/errors.js'
import { type RulesOf, resolve, wholeNumber } from '../base/options.js'
import type { Runtime } from '../base/runtime/runtime.js'
import type { Channel } from '../channel/channel.js'
import { MEMBER_ID_RANDOM_BYTES, type MemberId, memberId } from '../channel/membership/member.js'
import type { ReplicaOptionsInput } from '../replication/model/options.js'
import { Counters, type CountersOptions } from './counters.js'
import { Leader, type LeaderOptions } from './leader.js'
import type { MapEnvironment } from './map-entries.js'
import { type MapOptions, ReplicatedMap } from './replicated-map.js'

const maxSize = wholeNumber(0, 0, 10_000_000)
const flushMs = wholeNumber(20, 0, 60_000)
const quorum = wholeNumber(0, 0, 1_024)

type Part = ReplicatedMap<unknown> | Counters | Leader
type Settings = Readonly<Record<string, number>>

interface SharedStateDeps {
  readonly runtime: Runtime
  readonly channel: Channel
  readonly replication: ReplicaOptionsInput
  isLeaving(id: MemberId): boolean
  hasLeft(): boolean
}

/** The maps, counters and leaders that the application has opened on this member. */
export class SharedState {
  readonly #deps: SharedStateDeps
  /** By the name of the topic. */
  readonly #open = new Map<string, { readonly part: Part; readonly settings: Settings }>()
  #hasClosedOne = false
  #mayLead = true

  constructor(deps: SharedStateDeps) {
    this.#deps = deps
  }

  /** Those that have data to hand over. */
  get replicated(): Exclude<Part, Leader>[] {
    return [...this.#open.values()].flatMap(({ part }) => (part instanceof Leader ? [] : [part]))
  }

  map(name: string, options: MapOptions | undefined): ReplicatedMap<unknown> {
    const { replication } = this.#deps
    return this.#part<{ maxSize: number }, ReplicatedMap<unknown>>(
      'map',
      name,
      { maxSize },
      options,
      (env, settings, closed) => new ReplicatedMap(env, replication, settings.maxSize, closed),
    )
  }

  counters(name: string, options: CountersOptions | undefined): Counters {
    return this.#part<{ maxSize: number; flushMs: number }, Counters>(
      'counters',
      name,
      { maxSize, flushMs },
      options,
      (env, settings) => new Counters({ ...this.#deps, ...settings, name, env }),
    )
  }

  leader(name: string, options: LeaderOptions | undefined): Leader {
    const mayLead = (): boolean => this.#mayLead
    return this.#part<{ quorum: number }, Leader>(
      'leader',
      name,
      { quorum },
      options,
      (env, settings, closed) => new Leader({ ...env, ...settings, mayLead, closed }),
    )
  }

  /** This member will leave. It still votes. */
  stopLeading(): void {
    this.#mayLead = false
    for (const { part } of this.#open.values()) if (part instanceof Leader) part.resign()
  }

  close(): void {
    for (const { part } of this.#open.values()) part.close()
  }

  #part<S extends Settings, P extends Part>(
    kind: string,
    name: string,
    rules: RulesOf<S>,
    options: object | undefined,
    make: (env: MapEnvironment, settings: S, closed: () => void) => P,
  ): P {
    if (typeof name !== 'string' || !/^[\w.:-]{1,64}$/.test(name))
      throw new InvalidOptionError('name', '1 to 64 letters, digits or -_.:', name)
    if (this.#deps.hasLeft()) throw new InvalidStateError('a running cluster', 'stopped')
    const topic = `~${kind}:${name}`
    const known = this.#open.get(topic)
    const settings = resolve<S>(rules, options as never)
    if (known === undefined) {
      const part: P = make(this.#environment(topic), settings, () => {
        this.#hasClosedOne = true
        if (this.#open.get(topic)?.part === part) this.#open.delete(topic)
      })
      this.#open.set(topic, { part, settings })
      return part
    }
    for (const [option, value] of Object.entries(options ?? {})) {
      const first = known.settings[option]
      if (value !== undefined && value !== first)
        throw new InvalidOptionError(option, `${first}, as when ${name} was opened`, value)
    }
    return known.part as P
  }

  #environment(topic: string): MapEnvironment {
    const { runtime, channel, isLeaving } = this.#deps
    const { clock, random } = runtime
    // A map that is opened again numbers its writes from 1 again, so it needs another origin.
    const origin = this.#hasClosedOne
      ? memberId(channel.clusterTime(), random.bytes(MEMBER_ID_RANDOM_BYTES))
      : undefined
    return { clock, random, isLeaving, origin, openTopic: listener => channel.topic(topic, listener, false) }
  }
}
