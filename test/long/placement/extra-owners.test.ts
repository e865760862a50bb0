// For some seconds after a join, a partition has one owner more than `backupCopies` asks for, and each of them serves requests.
import test, { type ExecutionContext } from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { Browser } from '../../conformance/adapter-suite.js'
import { call } from '../../conformance/drop-in.js'
import { type Mount, mounts } from '../../conformance/mounts.js'
import { EMBEDDED, type SimulatedGroup } from '../../conformance/set-ups.js'
import { BROWSER } from '../../helpers/http-client.js'

const BACKUP = EMBEDDED.find(({ name }) => name === 'backup')!
/** Less than the longest wait of a write. */
const LAG_MS = 180
/** The session libraries choose random ids, and one of them must fall into a partition that moves. */
const SESSIONS = 60

/** Starts a member that gets the messages of `a` late. `id`: one of these sessions that it owns, and that has so many owners. */
async function joinSlowly(group: SimulatedGroup, ids: string[], owners = 3): Promise<{ slow: Cluster; id: string }> {
  const [a] = group.web
  const slow = await group.settled(group.join('d'))
  await group.elapse(100)
  group.delay(a, slow, LAG_MS)
  const id = ids.find(one => a.holders(one).length === owners && a.holders(one).includes(slow.name))
  if (id === undefined) throw new Error('No session is moving to the new member')
  return { slow, id }
}

/** A client of `a` that is no browser, and whose session is moving to the slow member. */
async function clientOfSlowOwner(t: ExecutionContext, group: SimulatedGroup, mount: Mount, owners?: number) {
  const [a] = group.web
  const port = await mount.serve(t, { cluster: a }, (url, session) =>
    url === '/end' && mount.hasStore !== true ? call(session, 'destroy') : undefined,
  )
  const clients = new Map<string, Browser>()
  while (clients.size < SESSIONS) {
    const client = Object.assign(new Browser(port), { headers: {} })
    await group.settled(client.get('/?cart=1'))
    clients.set([...a.sessions.ids()].find(id => !clients.has(id))!, client)
  }
  const { slow, id } = await joinSlowly(group, [...clients.keys()], owners)
  return { slow, id, client: clients.get(id)! }
}

for (const backupCopies of [0, 1]) {
  test(`with ${backupCopies} backups, a logout waits for the extra owner of a moving partition`, async t => {
    const group = await BACKUP.start(t, { sessions: { backupCopies } })
    const [a] = group.web
    const ids = Array.from({ length: SESSIONS }, () => a.sessions.create().id)
    const { slow, id } = await joinSlowly(group, ids, backupCopies + 2)
    t.truthy(slow.sessions.find(id))
    await group.settled(a.sessions.find(id)!.invalidate())
    t.is(slow.sessions.find(id), undefined)
  })
}

for (const mount of mounts) {
  test(`${mount.name}: a logout waits for the extra owner of a moving partition, and a browser's write does not`, async t => {
    const group = await BACKUP.start(t)
    const { slow, id, client } = await clientOfSlowOwner(t, group, mount)
    client.headers = BROWSER
    const beganMs = group.nowMs()
    t.true((await group.settled(client.get('/?cart=2').then(() => group.nowMs() - beganMs))) < LAG_MS)
    t.truthy(slow.sessions.find(id))
    t.like(await group.settled(client.get('/end')), { status: 200 })
    t.is(slow.sessions.find(id), undefined)
  })

  for (const backupCopies of [1, 2]) {
    test(`${mount.name}: with ${backupCopies} backups, the write of a client that is no browser waits for the extra owner`, async t => {
      const group = await BACKUP.start(t, { sessions: { backupCopies } })
      const { slow, id, client } = await clientOfSlowOwner(t, group, mount, backupCopies + 2)
      await group.settled(client.get('/?cart=2'))
      t.is(slow.sessions.find(id)?.get('cart'), 2)
    })
  }
}
