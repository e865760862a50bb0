import { randomBytes } from 'node:crypto'
import { renameSync } from 'node:fs'
import { chmod, mkdir, mkdtemp, readdir, readFile, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { ClassicLevel } from 'classic-level'
import sinon from 'sinon'
import { LevelFile } from '../../../../lib/storage/disk/level-file.js'
import { databaseFolder, makeFolder, setAside } from '../../../../lib/storage/disk/level-folder.js'
import type { PersistedFileError } from '../../../../lib/storage/disk/persisted-file.js'
import { testWith } from '../../../helpers/platform.js'

async function folder(t: ExecutionContext): Promise<string> {
  const made = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(made, { recursive: true, force: true }))
  return path.join(made, 'a', 'b')
}

async function problemOf(work: () => Promise<unknown>): Promise<string | undefined> {
  try {
    await work()
    return undefined
  } catch (error) {
    return (error as PersistedFileError).problem
  }
}

test('it makes missing folders, and keeps what was written', async t => {
  const where = await folder(t)
  const file = await LevelFile.open(where)
  await file.write([
    ['a/1', Buffer.from('one')],
    ['a/2', Buffer.from('two')],
    ['b/1', Buffer.alloc(0)],
  ])
  await file.write([['a/1', undefined]])
  await file.close()
  const again = await LevelFile.open(where)
  t.teardown(() => again.close())
  t.is(await again.get('a/1'), undefined)
  t.deepEqual(again.read('a/2'), Buffer.from('two'))
  const found: string[] = []
  for await (const some of again.entries('a/')) found.push(...some.map(([key, value]) => `${key}=${value}`))
  t.deepEqual(found, ['a/2=two'])
  await again.clear('a/')
  t.is(await again.get('a/2'), undefined)
  t.deepEqual(await again.get('b/1'), Buffer.alloc(0))
})

test('a process that ends between opening and its first write has lost nothing', async t => {
  const where = await folder(t)
  await makeFolder(where)
  const database = await databaseFolder(where)
  for (let times = 1; times <= 2; times++) {
    await (await LevelFile.open(where)).close()
    const next = await LevelFile.open(where)
    t.false(next.isRolledBack)
    await next.close()
    t.is(await count(where), times)
  }
  t.is(await databaseFolder(where), database, 'the database has not moved')
  for (const name of await readdir(database)) if (name.endsWith('.log')) await writeFile(path.join(database, name), '')
  const emptied = await LevelFile.open(where)
  t.true(emptied.isRolledBack, 'a log that has lost its writes is still noticed')
  await emptied.close()
})

test('a second process on one folder learns that it is in use', async t => {
  const where = await folder(t)
  const file = await LevelFile.open(where)
  t.teardown(() => file.close())
  t.is(await problemOf(() => LevelFile.open(where)), 'in use')
})

test('a changed byte is noticed', async t => {
  const where = await folder(t)
  const file = await LevelFile.open(where)
  await file.write([['key', Buffer.from('a value that nothing compresses')]])
  await file.close()
  // Opening it moves the log into a table.
  await (await LevelFile.open(where)).close()
  const database = await databaseFolder(where)
  for (const name of await readdir(database)) {
    if (!name.endsWith('.ldb')) continue
    const bytes = await readFile(path.join(database, name))
    const at = bytes.indexOf('nothing')
    if (at < 0) continue
    bytes[at] = 0x4e
    await writeFile(path.join(database, name), bytes)
  }
  t.is(await problemOf(() => LevelFile.open(where)), 'damaged')
})

test('a folder whose list of files is cut is damaged, and can be put aside', async t => {
  const where = await folder(t)
  const file = await LevelFile.open(where)
  await file.write([['key', Buffer.from('value')]])
  await file.close()
  await writeFile(path.join(await databaseFolder(where), 'CURRENT'), 'MANIFEST')
  t.is(await problemOf(() => LevelFile.open(where)), 'damaged')
  t.is(await setAside(where), path.join(where, 'tribeline-damaged'))
  t.deepEqual(await readdir(path.dirname(where)), ['b'], 'nothing outside the folder is needed')
  const next = await LevelFile.open(where)
  t.teardown(() => next.close())
  t.is(await next.get('key'), undefined)
})

test('a file in the place of the folder cannot be used', async t => {
  const where = await folder(t)
  await writeFile(path.dirname(where), '')
  t.is(await problemOf(() => LevelFile.open(where)), 'unusable')
})

/** Opens the database, and returns how often that was done since it is new. */
async function count(where: string): Promise<number> {
  const file = await LevelFile.open(where)
  const times = Number(String((await file.get('times')) ?? 0)) + 1
  await file.write([['times', Buffer.from(String(times))]])
  await file.close()
  return times
}

async function modeOf(...parts: string[]): Promise<number> {
  return (await stat(path.join(...parts))).mode & 0o777
}

testWith('file modes')('only its user can enter the folder, also one that an earlier release has made', async t => {
  const where = await folder(t)
  await count(where)
  t.is(await modeOf(where), 0o700)
  t.is(await databaseFolder(where), where, 'where earlier releases look for it')
  await chmod(where, 0o755)
  t.is(await count(where), 2)
  t.is(await modeOf(where), 0o700)
})

for (const isFirst of [true, false]) {
  test(`files that the application puts there ${isFirst ? 'before' : 'after'} the first start stay as they are`, async t => {
    const where = await folder(t)
    await (isFirst ? mkdir(where, { recursive: true }) : count(where))
    await chmod(where, 0o755)
    const names = ['orders.db', '20240131.log', '1.log', '000001.log', ...(isFirst ? ['LOG', 'CURRENT'] : [])]
    for (const name of names) await writeFile(path.join(where, name), name)
    t.is(await count(where), isFirst ? 1 : 2)
    for (let round = 0; round < 2; round++) {
      await rm(path.join(where, 'tribeline-sessions', 'CURRENT'))
      t.is(await problemOf(() => count(where)), 'damaged')
      await setAside(where)
      t.is(await count(where), 1)
    }
    const own = ['tribeline-damaged', 'tribeline-sessions']
    t.deepEqual((await readdir(where)).sort(), [...names, ...own].sort())
    for (const name of names) t.is(await readFile(path.join(where, name), 'utf8'), name)
  })

  testWith('file modes')(
    `a folder that the application uses ${isFirst ? 'before' : 'after'} the first start keeps its mode`,
    async t => {
      const where = await folder(t)
      await (isFirst ? mkdir(where, { recursive: true }) : count(where))
      await chmod(where, 0o755)
      await writeFile(path.join(where, 'orders.db'), '')
      await count(where)
      await setAside(where)
      await count(where)
      const names = ['', 'tribeline-damaged', 'tribeline-sessions']
      t.deepEqual(await Promise.all(names.map(name => modeOf(where, name))), [0o755, 0o700, 0o700])
    },
  )
}

test('a move into the inner folder that broke off is finished', async t => {
  for (const moved of [/\.ldb$/, /\.(ldb|log)$/, /\.(ldb|log)$|CURRENT/]) {
    const where = await folder(t)
    await count(where)
    await count(where)
    const inner = path.join(where, 'tribeline-sessions')
    const database = await databaseFolder(where)
    const names = await readdir(database)
    await mkdir(inner, { recursive: true })
    for (const name of names) await rename(path.join(database, name), path.join(moved.test(name) ? inner : where, name))
    t.is(await count(where), 3)
  }
})

test('a compaction frees the room of deleted keys, and leaves a database that is proven whole', async t => {
  const where = await folder(t)
  const file = await LevelFile.open(where)
  const keys = Array.from({ length: 1_000 }, (_, n) => `a key that is long enough for a compressed index/${n}`)
  await file.write(keys.map(key => [key, randomBytes(1_000)]))
  await file.write(keys.slice(500).map(key => [key, undefined]))
  t.true((await file.bytes()) > 1_000_000)
  await file.compact()
  t.true((await file.bytes()) < 550_000)
  await file.close()
  const again = await LevelFile.open(where)
  t.false(again.isRolledBack)
  await again.close()
})

test("files that another process's LevelDB makes meanwhile are no reason to move the database", async t => {
  const where = await folder(t)
  await (await LevelFile.open(where)).close()
  const database = await databaseFolder(where)
  let number = 100_000
  const table = (): string => path.join(database, `${number}.ldb`)
  await writeFile(table(), '')
  let timer = setImmediate(function replace() {
    const old = table()
    number++
    renameSync(old, table())
    timer = setImmediate(replace)
  })
  t.is(await databaseFolder(where).finally(() => clearImmediate(timer)), database)
})

/** The native calls of classic-level. */
const binding = createRequire(import.meta.url)('classic-level/binding.js')

test.serial('LevelDB is asked to sync each write', async t => {
  const file = await LevelFile.open(await folder(t))
  t.teardown(() => file.close())
  const write = sinon.spy(binding, 'batch_write')
  t.teardown(() => write.restore())
  await file.write([['a/1', Buffer.from('one')]])
  t.like(
    write.args.map(([, options]) => options),
    [{ sync: true }],
  )
})

test.serial('attempts to open a locked database free their native memory', async t => {
  const where = await folder(t)
  await LevelFile.open(where).then(file => file.close())
  const holder = new ClassicLevel(await databaseFolder(await realpath(where)))
  await holder.open()
  t.teardown(() => holder.close())
  const spies = ['db_init', 'db_open', 'db_close'].map(name => sinon.spy(binding, name))
  t.teardown(() => {
    for (const spy of spies) spy.restore()
  })
  for (let attempt = 0; attempt < 5; attempt++) t.is(await problemOf(() => LevelFile.open(where)), 'in use')
  t.deepEqual(
    spies.map(({ callCount }) => callCount),
    [1, 5, 5],
  )
})
