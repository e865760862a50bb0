import type { DeltaManager } from '../../lib/index.js'
import type { SimCluster } from '../../lib/testing/sim-cluster.js'
import { servedAtMostMs } from './checkers/expiry-is-final.js'

const TIMEOUT_SECONDS = 2
const EVERY_MS = 1_000
/** So many of the sessions that have timed out are asked for again and again. */
const WATCHED = 25

interface Deps<Node> {
  readonly group: SimCluster<Node>
  /** Undefined if the member serves no sessions. */
  sessionsOf(node: Node): DeltaManager | undefined
  created?(): void
  fail(what: string): void
}

/** Checks invariant 16 for whole members. Visitors begin a session, read it once, and come back only after its idle timeout. */
export function watchAbandonedSessions<Node>({ group, sessionsOf, created, fail }: Deps<Node>): void {
  const { sim } = group
  const random = sim.random.fork('abandoned sessions')
  const visits: { readonly id: string; readonly atMs: number }[] = []

  async function begin(sessions: DeltaManager): Promise<void> {
    const session = sessions.create({ deferred: true, maxInactiveInterval: TIMEOUT_SECONDS }).set('cart', 1)
    created?.()
    await sessions.commit(session)
    session.touch()
    visits.push({ id: session.id, atMs: sim.now })
  }

  function step(): void {
    sim.schedule(EVERY_MS, 'abandoned sessions', '', step)
    const serving = group.members
      .flatMap(({ node, state }) => (node !== undefined && state === 'running' && sessionsOf(node)) || [])
      .filter(sessions => sessions.ready && sessions.fresh)
    if (serving.length === 0) return
    // A member may be unable to store the session.
    begin(random.pick(serving)).catch(() => {})
    const over = visits.filter(({ atMs }) => sim.now - atMs > servedAtMostMs(1_000 * TIMEOUT_SECONDS))
    for (const { id } of over.slice(-WATCHED))
      if (serving.some(sessions => sessions.find(id) !== undefined)) fail('a session is served after its idle timeout')
  }

  step()
}
