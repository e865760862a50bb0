import type { Cluster } from '../../../lib/index.js'
import { type Fleet, IDLE_LIMIT } from './fleet.js'

const PROFILE = 'x'.repeat(500)
/** A visitor comes back after so many later ones have logged in, so several servers were replaced meanwhile. */
const RETURNS_AFTER = 4
/** A session counts as in use for so long, which leaves time for the request. */
const IN_USE_MS = (IDLE_LIMIT - 5) * 1_000

interface Visit {
  readonly id: string
  readonly user: string
  readonly atMs: number
}

/** Visitors log in and come back once. Every other one then logs out, and the sessions of the rest expire. */
export class Visitors {
  /** The promises that were broken. */
  readonly faults: string[] = []
  logins = 0
  readonly #fleet: Fleet
  readonly #loggedIn: Visit[] = []
  readonly #loggedOut: Visit[] = []

  constructor(fleet: Fleet) {
    this.#fleet = fleet
  }

  /** One login, one return and one try with an ended session, each on any server. */
  async round(): Promise<void> {
    // Nobody waits for this one, because it takes seconds while a host is dark.
    void this.#tryEnded()
    const requests = [this.#logIn(), this.#comeBack()]
    for (const result of await this.#fleet.settled(Promise.allSettled(requests), 'the requests end'))
      if (result.status === 'rejected') this.faults.push(`at ${this.#fleet.now} ms: ${result.reason}`)
  }

  async #logIn(): Promise<void> {
    const { sessions } = this.#fleet.anyServer
    const user = `user${this.logins++}`
    const session = sessions.create({ deferred: true }).set('user', user).set('profile', PROFILE)
    const receipt = await sessions.commit(session)
    if (receipt?.outcome === 'met') this.#loggedIn.push({ id: session.id, user, atMs: this.#fleet.now })
    // A partition may have just one copy, or one that is still being made.
    else if (!receipt?.applied) throw new Error(`no other server has the login of ${user}`)
  }

  async #comeBack(): Promise<void> {
    const visit = this.#loggedIn.length > RETURNS_AFTER ? this.#loggedIn.shift() : undefined
    if (visit === undefined || this.#fleet.now - visit.atMs > IN_USE_MS) return
    const { sessions } = this.#fleet.anyServer
    await sessions.load?.(visit.id)
    const session = sessions.find(visit.id)
    if (session?.get('user') !== visit.user) throw new Error(`the session of ${visit.user} is lost`)
    if (this.#fleet.random.chance(0.5) && (await session.invalidate())?.outcome === 'met') this.#loggedOut.push(visit)
  }

  async #tryEnded(): Promise<void> {
    const visit = this.#loggedOut.length > RETURNS_AFTER / 2 ? this.#loggedOut.shift() : undefined
    if (visit !== undefined && (await shows(this.#fleet.anyServer, visit.id)))
      this.faults.push(`the logout of ${visit.user} was not final`)
  }
}

async function shows({ sessions }: Cluster, id: string): Promise<boolean> {
  try {
    await sessions.load?.(id)
  } catch {
    // For a minute after a host went dark, an unknown id gets 503.
    return false
  }
  return sessions.find(id) !== undefined
}
