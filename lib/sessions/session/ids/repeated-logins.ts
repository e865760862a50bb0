import type { Session } from '../session.js'
import { digestOf, type HistoryTable, IN_FLIGHT_MS } from './history-table.js'
import type { Notices } from './notices.js'

const LOGINS_MAX = 8
/** The two logins of a double click are closer than this. An older session may have gained privileges, as by a second factor. */
const APART_MAX_MS = 5_000
/** An earlier login was announced before this one was written, so a short wait is enough to hear of it. */
const WAIT_MS = 20

interface History {
  readonly table: HistoryTable
  readonly notices: Pick<Notices, 'tell' | 'sendWithin'>
}

/** A login that has begun a new session in place of a stored one. */
export type AnnouncedLogin = NonNullable<ReturnType<HistoryTable['edit']>['newSessions']>[number]

/** Applies the fact `loggedInAnew`. `formerId`: a digest. */
export function noteLogin(table: HistoryTable, formerId: string, login: Omit<AnnouncedLogin, 'heardMs'>): void {
  const entry = table.edit(formerId)
  entry.newSessions = [...(entry.newSessions ?? []), { ...login, heardMs: table.now() }].slice(-LOGINS_MAX)
}

/** The logins on all members that have the same cookie, user and options as that of one request, as after a double click. */
export class RepeatedLogins {
  readonly #history: History
  readonly #formerId: string
  readonly #call: string
  readonly #arrivedMs: number
  readonly #calledMs: number
  #ownId: string | undefined

  /** `call`: the arguments that must be equal. `arrivedMs`: when the request has arrived, on the clock of the history. */
  constructor(history: History, sentId: string, call: readonly unknown[], arrivedMs: number) {
    this.#history = history
    this.#call = digestOf(JSON.stringify(call))
    this.#formerId = digestOf(sentId)
    this.#arrivedMs = arrivedMs
    this.#calledMs = history.table.now()
  }

  /** All logins that have replaced the client's session, whatever their user and options. */
  get replacing(): AnnouncedLogin[] {
    return this.#history.table.get(this.#formerId)?.newSessions?.filter(login => !login.followsEnd) ?? []
  }

  /** Whether a login is so new that its session may not have arrived here. */
  isNew({ heardMs }: AnnouncedLogin): boolean {
    return heardMs > this.#calledMs - WAIT_MS
  }

  /** Those that were made while the request ran. All members put them in the same order, the earliest first. */
  get overlapping(): AnnouncedLogin[] {
    const sinceMs = Math.max(this.#arrivedMs, this.#calledMs - APART_MAX_MS)
    return this.#all
      .filter(({ id, heardMs }) => heardMs > sinceMs || id === this.#ownId)
      .sort((a, b) => a.atMs - b.atMs || (a.id < b.id ? -1 : 1))
  }

  /** Those whose responses may still have been on their way when the client sent this request. */
  get recent(): AnnouncedLogin[] {
    return this.#all.filter(({ heardMs }) => heardMs > this.#calledMs - IN_FLIGHT_MS)
  }

  /** Tells all members of the request's own login. Afterwards, {@link overlapping} has those that were made at the same time. */
  announce({ id, writeToken = '' }: Session, clusterMs: number, followsEnd: boolean): Promise<void> | undefined {
    const { notices } = this.#history
    if (id === this.#ownId) return undefined
    this.#ownId = id
    notices.tell('loggedInAnew', this.#formerId, this.#call, id, writeToken, String(clusterMs), followsEnd ? '1' : '')
    return notices.sendWithin(WAIT_MS)
  }

  get #all(): AnnouncedLogin[] {
    return this.#history.table.get(this.#formerId)?.newSessions?.filter(({ call }) => call === this.#call) ?? []
  }
}
