import type { SessionsOptions } from '../../../lib/index.js'
import { QUORUM_LEASE_MS } from '../../../lib/replication/repair/quorum.js'
import type { Jar } from './memory-http.js'
import { Shops } from './shops.js'

/** The servers of a run. Those whose names begin with `web` own no sessions. */
export interface QuorumSetUp {
  readonly names: readonly string[]
  readonly sessions: SessionsOptions
}

const FAULTS = [
  'cut off',
  'one link',
  'one link, one way',
  'deaf',
  'mute',
  'pause',
  'pause and cut',
  'split',
  'all links but one',
] as const
const USERS = 6
const STEP_MS = 500
const FAULT_MS = 12_000

interface Logout {
  /** Only the session cookie, as a thief has it. */
  readonly jar: Jar
  readonly atMs: number
}

/**
 * Goes through all faults while users log out, and tries their old cookies on every server. Returns the broken promises: a
 * logout that was confirmed is shown after the lease, or by a server that woke later; or the group does not recover.
 */
export async function runQuorum(seed: number, { names, sessions }: QuorumSetUp): Promise<string[]> {
  const isWeb = (name: string): boolean => name.startsWith('web')
  const shops = new Shops(seed, name => ({ ...sessions, ...(isWeb(name) && { weight: 0 }) }))
  const { group } = shops
  const random = group.sim.random.fork('quorum')
  const broken = new Set<string>()
  const owners = names.filter(name => !isWeb(name))
  const serving = (): string[] => names.filter(name => group.member(name).state === 'running')
  const isWell = (): boolean =>
    names.every(name => {
      const { cluster } = group.node(name)
      const { incomplete = 0 } = cluster.stats().placement ?? {}
      return cluster.sessions.hasQuorum && cluster.members.length === names.length - 1 && incomplete === 0
    })
  await group.started(...names)

  for (const fault of FAULTS) {
    await group.runUntil(isWell, { within: 60_000, what: `the group recovers before "${fault}"` })
    const jars: Jar[] = []
    for (let user = 0; user < USERS; user++) {
      const { status, jar } = await shops.request(random.pick(names), `/login/user${user}/plain`)
      if (status !== 200) broken.add(`before "${fault}" a login gets ${status}`)
      jars.push(new Map([...jar].filter(([name]) => name === 'tribeline.sid')))
    }
    await group.run(random.between(100, 1_100))

    const victim = random.pick(owners)
    const others = names.filter(name => name !== victim)
    const other = random.pick(others)
    if (fault === 'cut off' || fault === 'pause and cut') group.partition([victim], others)
    if (fault === 'one link') group.partition([victim], [other])
    if (fault === 'one link, one way') group.cut([other], [victim])
    if (fault === 'deaf') group.cut(others, [victim])
    if (fault === 'mute') group.cut([victim], others)
    if (fault === 'split')
      group.partition(
        [victim, other],
        others.filter(name => name !== other),
      )
    if (fault === 'all links but one')
      group.partition(
        [victim],
        others.filter(name => name !== (names.find(isWeb) ?? other)),
      )
    if (fault.startsWith('pause')) group.pause(victim)
    const wakesAtMs = group.sim.now + random.between(1_500, 8_000)
    let wokeMs = -Infinity

    const logouts: Logout[] = []
    const step = async (): Promise<void> => {
      if (group.member(victim).state === 'paused' && group.sim.now >= wakesAtMs) {
        group.resume(victim)
        wokeMs = group.sim.now
      }
      const jar = random.chance(0.4) ? jars.pop() : undefined
      if (jar !== undefined) {
        shops.send(random.pick(serving()), '/logout', jar, ({ user }) => {
          if (user !== undefined) logouts.push({ jar, atMs: group.sim.now })
        })
      }
      for (const name of serving()) {
        const knownUntilMs = Math.max(group.sim.now - QUORUM_LEASE_MS, name === victim ? wokeMs : -Infinity)
        const known = logouts.filter(({ atMs }) => atMs < knownUntilMs)
        if (known.length === 0) continue
        shops.send(name, '/read', random.pick(known).jar, ({ user }) => {
          if (user !== undefined) broken.add(`"${fault}": a logout is not final`)
        })
      }
      await group.run(random.between(1, STEP_MS))
    }
    for (const endMs = group.sim.now + FAULT_MS; group.sim.now < endMs;) await step()
    group.heal()
    for (const endMs = group.sim.now + QUORUM_LEASE_MS; group.sim.now < endMs;) await step()
  }
  return [...broken]
}
