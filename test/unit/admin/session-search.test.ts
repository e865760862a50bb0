import test from 'ava'
import { SessionSearch } from '../../../lib/admin/session-search.js'
import type { Cluster } from '../../../lib/cluster/cluster.js'
import { createCluster } from '../../../lib/index.js'
import { CompositeStore } from '../../../lib/sessions/contract/composite-store.js'
import type { SessionBackend } from '../../../lib/sessions/contract/session-backend.js'
import type { Topology } from '../../../lib/sessions/contract/topology.js'
import { SimCluster } from '../../../lib/testing/index.js'
import { plainClock } from '../../helpers/plain-runtime.js'

test('a search takes many short steps, and tells if it did not see everything', async t => {
  const cluster = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime }),
  })
  const [a] = await cluster.started('a')
  const ids = Array.from({ length: 2_000 }, () => a!.sessions.create().id)
  let [nowMs, turns] = [0, 0]
  const clock = plainClock({
    wall: () => nowMs,
    // Each look at this clock takes 0.1 ms.
    monotonic: () => (nowMs += 0.1),
    setTimer: () => ({ cancel: () => {} }),
    soon: (run: () => void) => {
      turns++
      setImmediate(run)
    },
  })
  const search = new SessionSearch(a!, backendOf(a!), clock)
  const prefix = (ids[1_500] as string).slice(0, 8)
  const { sessions, more } = await search.find({ idPrefix: prefix })
  t.deepEqual([sessions.map(({ id }) => id), more], [[`${prefix}…`], false])
  t.true(turns > 5, `${turns} turns`)
  t.true((await search.find({ limit: 7 })).more)
  const [first, second] = await Promise.all([
    search.find({ idPrefix: 'none' }).finally(() => (nowMs += 5_000)),
    search.find({ idPrefix: 'none' }),
  ])
  t.deepEqual(
    [first, second],
    [
      { sessions: [], holders: [], more: false, problems: [] },
      {
        sessions: [],
        holders: [],
        more: true,
        problems: ['a could not search all sessions in time. A search by user is faster'],
      },
    ],
  )
})

test('an answer fits into a message, whatever is in the sessions', async t => {
  const cluster = new SimCluster({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime }) })
  const [a] = await cluster.started('a')
  const attributes = Array.from({ length: 100 }, (_, n) => [`${n}${'ü'.repeat(100)}`, 'ü'.repeat(2_000)] as const)
  for (let n = 0; n < 20; n++) a!.sessions.create({ attributes })
  const search = new SessionSearch(a!, backendOf(a!), {
    ...cluster.member('a').runtime.clock,
    soon: setImmediate,
  })
  const { sessions, more } = await search.find({ attributes: true })
  t.true(more && sessions.length > 1, `${sessions.length} sessions`)
  t.true(JSON.stringify(sessions).length < 500_000)
  t.is(Object.keys(sessions[0]?.attributes ?? {}).length, 64)
})

function backendOf({ name, replication }: Cluster): SessionBackend {
  const topology: Partial<Topology> = { kind: 'replicated', owners: () => [name] }
  return { store: new CompositeStore(replication.replica, () => undefined), topology } as SessionBackend
}
