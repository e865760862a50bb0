import type { Member, MemberId } from './member.js'
import type { RememberedMember } from './member-table-types.js'
import { surplusOf } from './past-members.js'

/** Whether the process has certainly ended. Otherwise it may only be isolated. */
export function hasEnded({ standing, isRefused }: RememberedMember): boolean {
  return standing !== 'absent' || isRefused
}

/** Processes that are gone. When full, the oldest absent one goes first: to forget one that left or was superseded could let it return. */
export class RememberedMembers {
  readonly #max: number
  readonly #forgetAfterMs: number
  readonly #members = new Map<MemberId, RememberedMember>()
  #redialAfter: MemberId | undefined

  constructor(max: number, forgetAfterMs: number) {
    this.#max = max
    this.#forgetAfterMs = forgetAfterMs
  }

  get size(): number {
    return this.#members.size
  }

  get(id: MemberId): RememberedMember | undefined {
    return this.#members.get(id)
  }

  get absent(): readonly Member[] {
    return [...this.#members.values()].filter(former => former.standing === 'absent').map(former => former.member)
  }

  /** Remembers a process that is gone. The standings `left` and `superseded` are never replaced. */
  put(former: RememberedMember): void {
    const before = this.#members.get(former.member.id)
    if (before && before.standing !== 'absent') return
    this.#members.delete(former.member.id)
    if (this.#members.size >= this.#max) this.#dropOne()
    this.#members.set(former.member.id, former)
  }

  remove(id: MemberId): void {
    this.#members.delete(id)
  }

  /** Marks the absent processes at this address as superseded, because another one responds there. */
  supersede(host: string, port: number, except: MemberId): void {
    for (const former of this.#absentAt(host, port))
      if (former.member.id !== except) this.#members.set(former.member.id, { ...former, standing: 'superseded' })
  }

  /** Notes that nobody listens at this address. */
  vacate(host: string, port: number): void {
    for (const former of this.#absentAt(host, port)) this.#members.set(former.member.id, { ...former, isVacant: true })
  }

  /** Up to `limit` absent members, another few each time. */
  rotate(limit: number): readonly Member[] {
    const absent = this.absent
    const start = absent.findIndex(member => member.id === this.#redialAfter) + 1
    const chosen = [...absent.slice(start), ...absent.slice(0, start)].slice(0, limit)
    this.#redialAfter = chosen.at(-1)?.id
    return chosen
  }

  sweep(nowMs: number): void {
    for (const [id, former] of this.#members)
      if (nowMs - former.sinceMs >= this.#forgetAfterMs) this.#members.delete(id)
    // Counted apart, so that processes that have ended do not push out one that may come back.
    const all = [...this.#members.values()]
    for (const past of [all.filter(hasEnded), all.filter(former => !hasEnded(former))])
      for (const { member } of surplusOf(past, ({ sinceMs }) => nowMs - sinceMs)) this.#members.delete(member.id)
  }

  #absentAt(host: string, port: number): Iterable<RememberedMember> {
    return this.#members
      .values()
      .filter(({ member, standing }) => standing === 'absent' && member.host === host && member.port === port)
  }

  #dropOne(): void {
    let victim: MemberId | undefined
    for (const [id, former] of this.#members) {
      victim ??= id
      if (former.standing !== 'absent') continue
      victim = id
      break
    }
    if (victim !== undefined) this.#members.delete(victim)
  }
}
