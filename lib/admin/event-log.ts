import type { AdminCluster } from './admin-host.js'
import { countOf, userText } from './figures.js'
import type { MemberEvent, RepairStatus } from './requests.js'
import type { StorageProblem } from './storage-problems.js'

const EVENTS_MAX = 200
/** The limit for forced logouts in the log, so that a mass logout does not push all other events out. */
const LOGOUTS_MAX = 100
const LOGOUT = 'Forced logout of '
/** Events of the same kind within this time become one entry, because clients move by the thousand. */
const ONE_EVENT_MS = 10_000

const STATES = {
  joining: 'is joining',
  ready: 'is ready',
  draining: 'is draining',
  left: 'has left',
} as const

const GONE = {
  left: 'left',
  dead: 'stopped responding and was removed',
  superseded: 'was restarted',
} as const

interface Entry extends Omit<MemberEvent, 'text'> {
  readonly text: string | ((count: number) => string)
  /** Later events of this kind are added to `count` for a while. An entry without a kind stands alone. */
  readonly kind?: string
  count: number
}

/** Remembers what happened last on this member, in plain words. */
export class EventLog {
  /** The members that are connected but do not respond. */
  readonly silent: Set<string> = new Set()
  readonly #nowMs: () => number
  readonly #events: Entry[] = []
  readonly #host: AdminCluster
  /** When the last session of a mass logout has ended. */
  #massLogoutMs = Number.NEGATIVE_INFINITY
  #repairs: RepairStatus | undefined
  #storage: readonly StorageProblem[] = []

  constructor(host: AdminCluster) {
    const { name, rebalancer } = host
    this.#host = host
    this.#nowMs = () => host.channel.clusterTime()
    // Commands come and go as client members. That says nothing about the servers.
    host.on('memberAdded', ({ id, name, isGuest }) => {
      // A member's id begins with its start time, so a smaller id belongs to a member that was there first.
      const wasThere = host.state === 'joining' && id < host.channel.local.id
      if (!isGuest && !wasThere) this.#add('info', `${name} joined`)
    })
    host.on('memberDisappeared', ({ name, isGuest }, reason) => {
      if (isGuest) return
      this.silent.delete(name)
      this.#add(reason === 'dead' ? 'problem' : 'info', `${name} ${GONE[reason]}`)
    })
    host.on('memberSilent', ({ name, isGuest }) => {
      if (isGuest) return
      this.silent.add(name)
      this.#add('problem', `${name} is connected but does not respond`)
    })
    host.on('memberAnswers', ({ name, isGuest }) => {
      if (isGuest) return
      this.silent.delete(name)
      this.#add('info', `${name} responds again`)
    })
    host.on('clockDivergence', ({ name, isGuest }, aheadMs) => {
      if (isGuest) return
      const seconds = Math.round(Math.abs(aheadMs) / 1_000)
      this.#add('problem', `${name} was refused: its clock is ${seconds} s ${aheadMs > 0 ? 'ahead' : 'behind'}`)
    })
    host.on('alone', () => this.#add('problem', `${name} finds no other member, although there should be some`))
    host.on('stateChanged', state => this.#add('info', `${name} ${STATES[state]}`))
    host.sessions.on('shortfall', () => {
      // A member that is alone has nobody who could confirm its changes.
      if (host.channel.hosts.length === 0) return
      this.#count('shortfall', 'problem', 1, changes => {
        return `${changes === 1 ? 'One write' : `${changes} writes`} by ${name} had too few acknowledgements in time`
      })
    })
    rebalancer?.on('moved', (clients, to) => {
      this.#count(`moved to ${to}`, 'info', clients, all => `${name} moved ${count(all, 'client')} to ${to}`)
    })
    rebalancer?.on('stopped', reason => this.#add('problem', `${name} does not move clients any more. ${reason}`))
    // The entry gets the time of the switch, because a member that joins learns of it later.
    rebalancer?.on('switched', (isOn, atMs) =>
      this.#add('info', `Rebalancing was switched ${isOn ? 'on' : 'off'}`, atMs),
    )
  }

  /** The last events, the newest first. */
  last(limit: number): MemberEvent[] {
    return this.#events
      .slice(-limit)
      .reverse()
      .map(({ atMs, level, text, count }) => ({ atMs, level, text: typeof text === 'string' ? text : text(count) }))
  }

  /** Logs a forced logout, once for all sessions of the principal. A mass logout becomes one entry. */
  noteLogout(principal: string | undefined): void {
    const nowMs = this.#nowMs()
    if (nowMs - this.#massLogoutMs <= ONE_EVENT_MS) {
      this.#massLogoutMs = nowMs
      return
    }
    const text = LOGOUT + userText(principal ?? 'a session without a user')
    this.#count(text, 'info', 1, () => text)
    const logouts = this.#events.filter(({ kind }) => kind?.startsWith(LOGOUT))
    if (logouts.length <= LOGOUTS_MAX) return
    const isMass = logouts.every(({ atMs }) => nowMs - atMs <= ONE_EVENT_MS)
    for (const entry of isMass ? logouts : logouts.slice(0, 1)) this.#events.splice(this.#events.indexOf(entry), 1)
    if (!isMass) return
    this.#massLogoutMs = nowMs
    this.#add('info', `${LOGOUT}more than ${LOGOUTS_MAX} users`)
  }

  /** Logs what an administrator has done. */
  noteAction(text: string): void {
    this.#add('info', text)
  }

  /** A pipe deletes its keys in many requests, which share one entry. `what`: such as `the map codes`. */
  noteDeletes(keys: number, what: string): void {
    if (keys > 0) this.#count(`deleted of ${what}`, 'info', keys, all => `Deleted ${countOf(all, 'key')} of ${what}`)
  }

  /** Logs the repairs since the last call. It leaves out requests for single changes, because healthy groups have them, too. */
  noteRepairs(now: RepairStatus): void {
    const { name, state } = this.#host
    const before = this.#repairs
    // The state transfer at startup does not count as a repair.
    this.#repairs = state === 'joining' ? undefined : now
    if (before === undefined) return
    const fetches = now.fetches - before.fetches
    if (fetches > 0) this.#add('info', `${name} had missed writes, and fetched ${count(fetches, 'session')}`)
    if (now.comparisons > before.comparisons) {
      this.#add('info', `${name} compared all its sessions with those of another member`)
    }
    if (now.divergences > before.divergences) {
      this.#add('problem', `${name} found that its copy differed from that of another member, and repaired it`)
    }
    if (now.stalls > before.stalls) this.#add('problem', `${name} stalled for more than a second`)
  }

  /** Logs the problems that have begun or ended since the last call. */
  noteStorage(now: readonly StorageProblem[]): void {
    const before = this.#storage
    this.#storage = now
    for (const { text, over } of now) if (!before.some(old => old.over === over)) this.#add('problem', text)
    for (const { over } of before) if (!now.some(problem => problem.over === over)) this.#add('info', over)
  }

  #count(kind: string, level: MemberEvent['level'], more: number, text: (count: number) => string): void {
    const atMs = this.#nowMs()
    const known = this.#events.findLast(event => event.kind === kind)
    if (known !== undefined && atMs - known.atMs <= ONE_EVENT_MS) known.count += more
    else this.#keep({ atMs, level, text, kind, count: more })
  }

  #add(level: MemberEvent['level'], text: string, atMs: number = this.#nowMs()): void {
    this.#keep({ atMs, level, text, count: 1 })
  }

  #keep(event: Entry): void {
    this.#events.push(event)
    if (this.#events.length > EVENTS_MAX) this.#events.shift()
  }
}

function count(number: number, thing: string): string {
  return number === 1 ? `one ${thing}` : `${number} ${thing}s`
}
