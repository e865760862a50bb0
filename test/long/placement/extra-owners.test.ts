// For some seconds after a join, a partition has one owner more than `backupCopies` asks for, and each of them serves requests.
import test from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { Browser } from '../../conformance/adapter-suite.js'
import { mounts } from '../../conformance/mounts.js'
import { EMBEDDED, type SimulatedGroup } from '../../conformance/set-ups.js'

const BACKUP = EMBEDDED.find(({ name }) => name === 'backup')!
/** Less than the longest wait of a write. */
const LAG_MS = 180
/** Enough for a session in each partition that `a` leads. */
const SESSIONS = 12

/** Starts a member that gets the messages of `a` late. `id`: one of these sessions that it owns, beside `a` and a third member. */
async function joinSlowly(group: SimulatedGroup, ids: string[]): Promise<{ slow: Cluster; id: string }> {
  const [a] = group.web
  const slow = await group.settled(group.join('d'))
  await group.elapse(100)
  group.delay(a, slow, LAG_MS)
  const id = ids.find(one => a.holders(one).length === 3 && a.holders(one).includes(slow.name))
  if (id === undefined) throw new Error('No session is moving to the new member')
  return { slow, id }
}

test('a logout waits for the extra owner of a moving partition', async t => {
  const group = await BACKUP.start(t)
  const [a] = group.web
  const ids = Array.from({ length: SESSIONS }, () => a.sessions.create().id)
  const { slow, id } = await joinSlowly(group, ids)
  t.truthy(slow.sessions.find(id))
  await group.settled(a.sessions.find(id)!.invalidate())
  t.is(slow.sessions.find(id), undefined)
})

for (const mount of mounts) {
  test(`${mount.name}: the write of a client that is no browser waits for the extra owner of a moving partition`, async t => {
    const group = await BACKUP.start(t)
    const [a] = group.web
    const port = await mount.serve(t, { cluster: a })
    const clients = new Map<string, Browser>()
    while (clients.size < SESSIONS) {
      const client = Object.assign(new Browser(port), { headers: {} })
      await group.settled(client.get('/?cart=1'))
      clients.set([...a.sessions.ids()].find(id => !clients.has(id))!, client)
    }
    const { slow, id } = await joinSlowly(group, [...clients.keys()])
    t.is(slow.sessions.find(id)?.get('cart'), 1)
    await group.settled(clients.get(id)!.get('/?cart=2'))
    t.is(slow.sessions.find(id)?.get('cart'), 2)
  })
}
