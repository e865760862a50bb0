/** Private details of database clients, stores and formats. None of these tests needs a database server. */
import { EventEmitter } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { ClassicLevel } from 'classic-level'
import { Packr } from 'msgpackr'
import { ValueCopy } from '../../lib/channel/wire/value-copy.js'
import { wrapFields } from '../../lib/channel/wire/value-fields.js'
import { fromNodeRedis } from '../../lib/integrations/redis/clients/node-redis.js'
import { fileName, manifestIn } from '../../lib/storage/disk/level-check.js'
import { isTableIntact, readLog } from '../../lib/storage/disk/level-format.js'

const require = createRequire(import.meta.url)

function temporaryFolder(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'tribeline-upstream-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return folder
}

test('redis: all three clients have _keyPrefix, and duplicate passes their options to a substituted constructor', t => {
  const { createClient, createCluster, createSentinel } = require('redis')
  const socket = { host: '127.0.0.1', port: 1 }
  const keyPrefix = 'shop:'
  t.like(fromNodeRedis(createClient({ socket, keyPrefix })), { kind: 'single', keyPrefix })
  const cluster = fromNodeRedis(createCluster({ rootNodes: [{ socket }], keyPrefix }))
  t.like(cluster, { kind: 'cluster', keyPrefix, seeds: [{ name: 'root node 1' }] })
  const sentinel = createSentinel({ name: 'main', sentinelRootNodes: [socket], keyPrefix })
  t.like(fromNodeRedis(sentinel), { kind: 'sentinel', keyPrefix, name: 'main' })
  t.is(sentinel._execute.length, 2, 'test/redis/servers.test.ts calls _execute with real Sentinels')
})

test('LevelDB: we can read the manifest, the tables and the log that classic-level writes', async t => {
  const folder = temporaryFolder(t)
  const database = new ClassicLevel(folder)
  await database.put('a', 'in a table')
  await database.compactRange('a', 'z')
  const overTwoBlocks = 'x'.repeat(40_000)
  await database.put('b', overTwoBlocks)
  await database.close()
  const { log = 0, tables = [] } = (await manifestIn(folder, readdirSync(folder))) ?? {}
  const read = (name: string): Buffer => readFileSync(join(folder, name))
  t.deepEqual(
    [...tables].map(table => isTableIntact(read(fileName(table, 'ldb')))),
    [true],
  )
  t.deepEqual(
    readLog(read(fileName(log, 'log'))).records.map(record => record.includes(overTwoBlocks)),
    [true],
  )
})

test('msgpackr: its id extension skips all but the last four bytes, and id 0 is unused', t => {
  const packr = new Packr({ structuredClone: true, useRecords: false })
  const shared = { item: 'tea' }
  const value = { one: shared, two: shared }
  const bytes = Buffer.from(packr.pack(value))
  t.true(bytes.includes(Buffer.of(0xd6, 0x69, 0, 0, 0, 1)), 'the first id is 1')
  t.deepEqual(packr.unpack(wrapFields(bytes, packr.pack(['skipped']))), value)
})

test('msgpackr: it drops exactly the fields that a ValueCopy lists', t => {
  const packr = new Packr({ structuredClone: true, useRecords: false })
  for (const Type of [Object, Map, Set, Error, RegExp] as (new () => object)[]) {
    const value = Object.assign(new Type(), { field: 1 })
    const { fields } = new ValueCopy(value, { bytesMax: Infinity }, {})
    t.is(fields.length > 0, !('field' in packr.unpack(packr.pack(value))), Type.name)
  }
})

test('session-file-store: list returns ids with options.fileExtension, and it adds only __lastAccess', async t => {
  const FileStore = require('session-file-store')({ Store: EventEmitter })
  const store = new FileStore({ path: temporaryFolder(t), reapInterval: -1 })
  await promisify(store.set).call(store, 'id', { cookie: {} })
  t.deepEqual(await promisify(store.list).call(store), [`id${store.options.fileExtension}`])
  t.deepEqual(Object.keys(await promisify(store.get).call(store, 'id')), ['cookie', '__lastAccess'])
})
