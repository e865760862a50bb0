import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { createNodeRuntime } from '../../../../lib/base/runtime/node-runtime.js'
import { PUBLIC_ID } from '../../../../lib/sessions/session/session.js'
import { OWN_CODEC } from '../../../../lib/sessions/session/session-codec.js'
import { diskStorage } from '../../../../lib/storage/disk/index.js'
import { loneReplica } from '../../../helpers/lone-replica.js'

// A folder as a released version has written it. It never changes. Each format gets a folder of its own.
const FOLDER = fileURLToPath(new URL('../../../../../test/golden/disk-1/', import.meta.url))
/** When it was written. */
const WRITTEN_MS = 1_798_090_419_367

test('a folder of format 1 is still read: its sessions are there, and the one that was logged out is not', async t => {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  await cp(FOLDER, folder, { recursive: true })
  const storage = diskStorage({ path: folder, awaitMembersMs: 0 }).open(createNodeRuntime().clock)
  const { replica } = loneReplica('f'.repeat(32), WRITTEN_MS + 3_600_000)
  await storage.scope('all').open(replica.kept)
  await storage.close()
  const sessions = [...replica.keys()].flatMap(key => {
    const id = replica.attribute(key, PUBLIC_ID)
    if (id === undefined) return []
    const value = (name: string): unknown => {
      const bytes = replica.attribute(key, name)
      return bytes && OWN_CODEC.decode(bytes)
    }
    return [{ id: String(Buffer.from(id)), cart: value('cart'), since: value('since'), text: value('text') }]
  })
  t.deepEqual(
    sessions.toSorted((a, b) => (a.id < b.id ? -1 : 1)),
    [
      { id: 'second-session', cart: undefined, since: undefined, text: 'changed' },
      { id: 'wJwT3cyUL4XCFGFQFzm7BxGWINg5t_7r', cart: ['apples', 3], since: new Date(0), text: undefined },
    ],
  )
})

test('of a folder with torn large values, every session and every other attribute is read, and written back', async t => {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  await cp(path.join(FOLDER, '../disk-1-torn'), folder, { recursive: true })
  for (const id of ['e', 'f']) {
    const storage = diskStorage({ path: folder }).open(createNodeRuntime().clock)
    // Its server never had peers, so its age does not matter.
    const { replica } = loneReplica(id.repeat(32), WRITTEN_MS + 7 * 86_400_000)
    await storage.scope('all').open(replica.kept)
    await storage.close()
    const sessions = [...replica.keys()].sort().map(key =>
      ['a', 'b', 'c'].map(name => {
        const bytes = replica.attribute(key, name)
        return bytes && (OWN_CODEC.decode(bytes) as string).length
      }),
    )
    t.deepEqual(sessions, [
      [1, 2, 3],
      [1, undefined, 3],
      [undefined, 2, undefined],
      [5_000, 5_000, 3],
    ])
  }
})
