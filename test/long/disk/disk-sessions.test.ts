import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import type { Cluster, SessionsOptions } from '../../../lib/index.js'
import { type DiskStorageOptions, diskStorage } from '../../../lib/storage/disk/index.js'
import { adapters } from '../../conformance/adapters.js'
import { visitTwoServers } from '../../conformance/two-servers.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'

type Start = (name: string, options?: Partial<DiskStorageOptions> | 'memory') => Promise<Cluster>

/** Starts members whose folders outlive them. */
async function diskGroup(t: ExecutionContext, more: SessionsOptions = {}): Promise<Start> {
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  const start = loopbackGroup(t)
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return (name, options = {}) => {
    const storage = options === 'memory' ? undefined : diskStorage({ path: path.join(folder, name), ...options })
    return start(name, { sessions: { ...more, ...(storage && { storage }) } })
  }
}

for (const manager of ['delta', 'backup'] as const) {
  test.serial(`${manager}: all frameworks serve sessions that rest on disk between two requests`, async t => {
    const start = await diskGroup(t, { manager })
    const limits = { syncMs: 10, passivateAfterMs: 1 }
    const [near, far] = await Promise.all([start('near', limits), start('far', limits)])
    for (const adapter of adapters) await visitTwoServers(t, adapter, [near, far])
  })
}

test.serial('servers begin to keep sessions on disk, and stop with it, by a restart one after the other', async t => {
  const start = await diskGroup(t)
  let [a, b] = await Promise.all([start('a', 'memory'), start('b', 'memory')])
  const { id } = a.sessions.create({ attributes: [['n', 1]] })
  const isThere = (): void => {
    t.deepEqual(
      [a, b].map(({ sessions }) => sessions.find(id)?.get('n')),
      [1, 1],
    )
  }
  await until(() => b.sessions.find(id) !== undefined)
  await a.leave()
  a = await start('a')
  await b.leave()
  b = await start('b')
  isThere()
  await Promise.all([a.leave(), b.leave()])
  ;[a, b] = await Promise.all([start('a'), start('b')])
  isThere()
  await a.leave()
  a = await start('a', 'memory')
  await b.leave()
  b = await start('b', 'memory')
  isThere()
})

test.serial('if two members have the same folder, the second one says so and works without it', async t => {
  const start = await diskGroup(t)
  const warnings: string[] = []
  const listen = ({ message }: Error): void => void warnings.push(message)
  process.on('warning', listen)
  t.teardown(() => process.off('warning', listen))
  const folder = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const a = await start('a', { path: folder })
  const b = await start('b', { path: folder })
  const { id } = b.sessions.create({ attributes: [['n', 1]] })
  await until(() => a.sessions.find(id)?.get('n') === 1)
  await until(() => warnings.some(text => text.startsWith(`${folder}: Another process uses it.`)))
  t.pass()
})

test.serial('values of any size come back from the disk', async t => {
  const start = await diskGroup(t, { warnAttributeBytes: 0 })
  const before = await start('a')
  const all = [100, 8_100, 8_200, 70_000, 1_000_000].map(bytes => ({
    one: 'x'.repeat(bytes),
    n: bytes,
    two: 'y'.repeat(bytes),
  }))
  const ids = all.map(values => before.sessions.create({ attributes: Object.entries(values) }).id)
  await before.leave()
  const { sessions } = await start('a')
  t.deepEqual(
    ids.map(id => Object.fromEntries(sessions.find(id)?.entries() ?? [])),
    all,
  )
})
