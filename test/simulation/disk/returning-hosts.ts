import { SEED } from '../../helpers/seed.js'
import type { PersistHosts } from './persist-hosts.js'
import { StoredCodes } from './stored-codes.js'

export const HOUR_MS = 3_600_000
export const WEEKEND_MS: number = 62 * HOUR_MS

/** All orders of some names. */
export function ordersOf(names: readonly string[]): string[][] {
  if (names.length === 0) return [[]]
  return names.flatMap(first => ordersOf(names.filter(name => name !== first)).map(rest => [first, ...rest]))
}

/** Logs a user in for 30 days. */
export async function logIn(hosts: PersistHosts, name: string): Promise<string> {
  const { sessions } = hosts.sim.node(name)
  const session = sessions.create({ maxInactiveInterval: 30 * 86_400 })
  await hosts.done(sessions.commit(session.set('user', name)))
  return session.id
}

export async function drain(hosts: PersistHosts, ...names: string[]): Promise<void> {
  await hosts.done(Promise.all(names.map(name => hosts.sim.node(name).drain({ graceMs: 0 }))))
  for (const name of names) hosts.sim.crash(name)
}

/**
 * Starts processes together, and returns the seconds until all are ready. `check` is called for each as soon as it serves, and
 * `meanwhile` after each step.
 */
export async function secondsToStart(
  hosts: PersistHosts,
  names: readonly string[],
  check: (name: string) => void = () => {},
  meanwhile: () => void = () => {},
): Promise<number> {
  const { sim } = hosts
  const sinceMs = sim.sim.now
  const areReady = (): boolean => {
    const serving = names.filter(name => sim.member(name).node !== undefined)
    serving.forEach(check)
    meanwhile()
    return serving.length === names.length && names.every(name => sim.node(name).startupProblem === undefined)
  }
  for (const name of names) sim.start(name)
  await sim.runUntil(areReady, { within: 90_000, what: `${names} are ready` })
  return (sim.sim.now - sinceMs) / 1_000
}

/** Which of these sessions a process serves. */
export function served(hosts: PersistHosts, name: string, ids: readonly string[]): string[] {
  return ids.filter(id => hosts.sim.node(name).sessions.find(id) !== undefined)
}

/** The sessions that have ended, and those that have not. */
export interface Logins {
  readonly ended: string[]
  readonly live: string[]
}

/** Hosts stop in this order. After each stop, one user logs out on the next host, and another one logs in. */
export async function scaleDown(hosts: PersistHosts, names: readonly string[]): Promise<Logins> {
  const logins: Logins = { ended: [], live: [] }
  await hosts.started(...names)
  for (const name of names) logins.live.push(await logIn(hosts, name))
  if (hosts instanceof StoredCodes) await hosts.set(names[0]!, 'code')
  await hosts.sim.run(2_000)
  for (const [at, name] of names.entries()) {
    if (at > 0) {
      logins.ended.push(logins.live.shift()!)
      await hosts.logOut(name, logins.ended.at(-1)!)
      logins.live.push(await logIn(hosts, name))
    }
    await drain(hosts, name)
  }
  return logins
}

/** Hosts with a persisted map, after {@link scaleDown}. */
export async function scaledDown(...names: string[]): Promise<Logins & { readonly hosts: StoredCodes }> {
  const hosts = new StoredCodes(SEED)
  return { hosts, ...(await scaleDown(hosts, names)) }
}

/** Users who keep sending their cookies to each process that serves. */
export class Visitors {
  /** How long after the first start a process first did not know a logged-in user. A page would have replaced that user's cookie. */
  lostAfterMs: number = Infinity
  /** The processes that have served a session after its logout. */
  readonly undoneAt: Set<string> = new Set()
  readonly #hosts: PersistHosts
  readonly #logins: Logins
  readonly #sinceMs: number

  constructor(hosts: PersistHosts, logins: Logins) {
    this.#hosts = hosts
    this.#logins = logins
    this.#sinceMs = hosts.sim.sim.now
  }

  /** The result of {@link statesAt} once all sessions are back, and the 503 is over. */
  get rightStates(): string {
    return [...this.#logins.live.map(() => 'current'), ...this.#logins.ended.map(() => 'absent')].join(' ')
  }

  statesAt(name: string): string {
    return this.#hosts.states(name, [...this.#logins.live, ...this.#logins.ended])
  }

  /** As {@link secondsToStart}. */
  start(...names: string[]): Promise<number> {
    return secondsToStart(this.#hosts, names, () => {}, this.visit)
  }

  async browse(forMs: number): Promise<void> {
    const { sim } = this.#hosts
    const untilMs = sim.sim.now + forMs
    const isOver = (): boolean => {
      this.visit()
      return sim.sim.now >= untilMs
    }
    await sim.runUntil(isOver, { within: forMs + 5_000 })
  }

  readonly visit: () => void = () => {
    for (const { name, node } of this.#hosts.sim.members) {
      // A request waits while a member catches up.
      if (node?.state !== 'ready' || !node.sessions.fresh) continue
      if (this.#hosts.states(name, this.#logins.live).includes('absent'))
        this.lostAfterMs = Math.min(this.lostAfterMs, this.#hosts.sim.sim.now - this.#sinceMs)
      if (served(this.#hosts, name, this.#logins.ended).length > 0) this.undoneAt.add(name)
    }
  }
}
