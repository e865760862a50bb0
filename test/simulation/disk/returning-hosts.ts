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

/** Starts processes together, and returns the seconds until all are ready. `check` is called for each as soon as it serves. */
export async function secondsToStart(
  hosts: PersistHosts,
  names: readonly string[],
  check: (name: string) => void = () => {},
): Promise<number> {
  const { sim } = hosts
  const sinceMs = sim.sim.now
  const areReady = (): boolean => {
    const serving = names.filter(name => sim.member(name).node !== undefined)
    serving.forEach(check)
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
