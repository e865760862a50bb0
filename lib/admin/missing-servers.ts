import type { Clock } from '../base/runtime/runtime.js'
import type { Member, MemberId } from '../channel/membership/member.js'
import type { AdminCluster, AdminParts } from './admin-host.js'
import type { MissingServer } from './requests.js'

const LOSSES_MAX = 256
const FORGET_AFTER_MS = 3_600_000

/** A web server without sessions does not replace a session server, nor the other way round. */
type Role = 'owner' | 'client'

interface Loss {
  readonly member: Member
  readonly role: Role
  readonly atMs: number
  replacedBy?: MemberId | undefined
}

/**
 * Remembers the servers that are gone without a goodbye. One is replaced when the group has grown back to its former size.
 * `Channel.absent` does not do for this: it forgets a server as soon as any process, even a command, takes its port.
 */
export class MissingServers {
  readonly #clock: Clock
  readonly #deps: AdminParts
  /** The other servers, in the order of their arrival. */
  readonly #present: Map<MemberId, Member>
  /** For each server that does not respond: who was present when that began. Its successor can come before it is dropped. */
  readonly #beforeSilence = new Map<MemberId, ReadonlySet<MemberId>>()
  /** How many other servers there should be. Valid only while one of that role is missing. */
  readonly #expected = { owner: 0, client: 0 }
  #losses: Loss[] = []

  constructor(host: AdminCluster, clock: Clock, deps: AdminParts) {
    this.#clock = clock
    this.#deps = deps
    const isOther = ({ name, isGuest }: Member): boolean => isGuest !== true && name !== host.name
    this.#present = new Map(host.channel.hosts.filter(isOther).map(member => [member.id, member]))
    host.on('memberAdded', member => {
      if (!isOther(member)) return
      this.#present.set(member.id, member)
      this.#losses = this.#losses.filter(loss => loss.member.name !== member.name)
    })
    host.on('memberSilent', ({ id }) => this.#beforeSilence.set(id, new Set(this.#present.keys())))
    host.on('memberAnswers', ({ id }) => this.#beforeSilence.delete(id))
    host.on('memberDisappeared', (member, reason) => {
      this.#update()
      if (this.#present.delete(member.id) && reason === 'dead') this.#lose(member)
      this.#beforeSilence.delete(member.id)
    })
  }

  list(): MissingServer[] {
    this.#update()
    return this.#losses
      .filter(({ replacedBy }) => replacedBy === undefined || this.#present.has(replacedBy))
      .map(({ member: { id, name, host, port }, replacedBy }) => ({ id, name, host, port, replacedBy }))
  }

  #lose(member: Member): void {
    if ([...this.#present.values()].some(({ name }) => name === member.name)) return
    const role = this.#roleOf(member) ?? 'owner'
    const before = this.#beforeSilence.get(member.id)
    const others = this.#servers(role).filter(({ id }) => before?.has(id) !== false)
    if (this.#vacancies(role).length === 0) this.#expected[role] = others.length + 1
    this.#losses = [...this.#losses, { member, role, atMs: this.#clock.monotonic() }].slice(-LOSSES_MAX)
  }

  #update(): void {
    const sinceMs = this.#clock.monotonic() - (this.#deps.forgetAfterMs ?? FORGET_AFTER_MS)
    for (const role of ['owner', 'client'] as const) {
      const [vacancies, servers] = [this.#vacancies(role), this.#servers(role)]
      const lacking = Math.max(0, this.#expected[role] - servers.length)
      for (const loss of vacancies.slice(lacking)) loss.replacedBy = servers.pop()?.id
      this.#expected[role] -= this.#vacancies(role).filter(({ atMs }) => atMs <= sinceMs).length
    }
    this.#losses = this.#losses.filter(({ atMs }) => atMs > sinceMs)
  }

  #vacancies(role: Role): Loss[] {
    return this.#losses.filter(loss => loss.role === role && loss.replacedBy === undefined)
  }

  /** Two processes with one name, as in a reload, are one server. */
  #servers(role: Role): Member[] {
    const all = [...this.#present.values()].filter(member => this.#roleOf(member) === role)
    return [...new Map(all.map(member => [member.name, member])).values()]
  }

  #roleOf({ id }: Member): Role | undefined {
    const weight = this.#deps.weightOf === undefined ? 1 : this.#deps.weightOf(id)
    return weight === undefined ? undefined : weight > 0 ? 'owner' : 'client'
  }
}
