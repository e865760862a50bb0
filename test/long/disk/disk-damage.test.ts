import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { cp, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { diskStorage } from '../../../lib/storage/disk/index.js'
import { LevelFile } from '../../../lib/storage/disk/level-file.js'
import { readLog } from '../../../lib/storage/disk/level-format.js'
import type { PersistedFileError } from '../../../lib/storage/disk/persisted-file.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'
import { SEED } from '../../helpers/seed.js'

const ROUNDS = Number(process.env['ROUNDS'] ?? 10)
/** The files with data. LevelDB reads nothing from the others. */
const NEEDED = /^(CURRENT|MANIFEST|\d)/
/** The footer of a table has padding that nobody reads. */
const FOOTER_BYTES = 48

const DAMAGES: Record<string, (file: string, random: SimRandom) => Promise<void>> = {
  async flipped(file, random) {
    const bytes = await readFile(file)
    const { records } = readLog(bytes)
    const length = bytes.length - (file.endsWith('.ldb') ? FOOTER_BYTES : 0)
    let at = Math.floor(random.between(0, Math.max(0, length - 1)))
    // So has the end of a block of a log.
    if (records.length > 0 && at % 32_768 > 32_760) at -= 8
    bytes[at]! ^= 1 << random.pick([0, 1, 2, 3, 4, 5, 6, 7])
    await writeFile(file, bytes)
  },
  async cut(file, random) {
    const bytes = await readFile(file)
    const length = Math.floor(random.between(0, Math.max(0, bytes.length - 1)))
    // A log that ends between two writes is an older log, and no damaged one.
    await truncate(file, readLog(bytes.subarray(0, length)).end === length ? length + 1 : length)
  },
  emptied: file => truncate(file),
  removed: file => rm(file),
}

async function folders(t: ExecutionContext): Promise<[whole: string, damaged: string]> {
  const root = await mkdtemp(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rm(root, { recursive: true, force: true }))
  return [path.join(root, 'whole'), path.join(root, 'damaged')]
}

/** Makes `damaged` a copy of `whole` with each damage of each file in turn, and says which. */
async function* damages(whole: string, damaged: string, random: SimRandom): AsyncIterable<string> {
  for (const name of (await readdir(whole)).sort()) {
    for (const [how, damage] of Object.entries(DAMAGES)) {
      if (!NEEDED.test(name) && how !== 'removed') continue
      await rm(damaged, { recursive: true, force: true })
      await cp(whole, damaged, { recursive: true })
      await damage(path.join(damaged, name), random)
      yield `${name} ${how}`
    }
  }
}

test.serial(
  "LevelDB's checksums alone show every damage, and what opens is a state that the database once had",
  async t => {
    const [whole, damaged] = await folders(t)
    const random = new SimRandom(SEED)
    const written: string[] = []
    for (let life = 0; life < 3; life++) {
      const file = await LevelFile.open(whole)
      for (let write = 0; write < 20; write++) {
        const key = `key/${1_000 + written.length}`
        await file.write([[key, Buffer.alloc(4_000, key)]])
        written.push(key)
      }
      await file.close()
    }
    for (let round = 0; round < ROUNDS; round++) {
      for await (const what of damages(whole, damaged, random)) {
        const file = await LevelFile.open(damaged).catch(
          (error: PersistedFileError) => void t.is(error.problem, 'damaged', what),
        )
        t.is(file === undefined || file.isRolledBack, NEEDED.test(what), what)
        if (file === undefined) continue
        const found: string[] = []
        for await (const some of file.entries('')) found.push(...some.map(([key]) => key))
        await file.close()
        t.deepEqual(found, file.isRolledBack ? written.slice(0, found.length) : written, what)
      }
    }
  },
)

for (const sessions of [{ manager: 'delta' }, { manager: 'backup', partitions: 4 }] as const) {
  test.serial(
    `${sessions.manager}: no damage ends a session or undoes a logout that a peer knows, and the server warns`,
    async t => {
      const [whole, damaged] = await folders(t)
      const group = loopbackGroup(t)
      const start = (folder: string): Promise<Cluster> =>
        group('a', { sessions: { ...sessions, storage: diskStorage({ path: folder }) } })
      let warnings = 0
      const listen = ({ message }: Error): void => {
        if (message.startsWith(damaged) && message.includes('damaged', damaged.length)) warnings++
      }
      process.on('warning', listen)
      t.teardown(() => process.off('warning', listen))
      const peer = await group('b', { sessions })
      const expected = new Map<string, string | undefined>()
      const hasAll = (member: Cluster): boolean =>
        [...expected].every(([id, cart]) => member.sessions.find(id)?.get('cart') === cart)
      // The first life ends up in a table, and the second one in the log.
      for (let life = 0; life < 2; life++) {
        const member = await start(whole)
        for (let n = 0; n < 150; n++) {
          const cart = `tea ${n}`.repeat(50)
          expected.set(peer.sessions.create({ attributes: [['cart', cart]] }).id, cart)
        }
        for (const id of [...expected.keys()].filter((_, at) => at % 10 === life)) {
          await peer.sessions.invalidate(peer.sessions.find(id)!)
          expected.set(id, undefined)
        }
        await until(() => hasAll(member))
        await member.leave()
      }
      for await (const what of damages(whole, damaged, new SimRandom(SEED))) {
        warnings = 0
        const member = await start(damaged)
        await t.notThrowsAsync(
          until(() => hasAll(member) && hasAll(peer)),
          what,
        )
        await member.leave()
        t.is(warnings > 0, NEEDED.test(what), what)
      }
    },
  )
}

test.serial('on a full disk the database stays readable, and loses nothing that it has confirmed', async t => {
  const [folder] = await folders(t)
  const program = fileURLToPath(new URL('../../helpers/full-disk.js', import.meta.url))
  t.deepEqual(JSON.parse(execFileSync(process.execPath, [program, folder], { encoding: 'utf8' })), {
    full: ['unusable', false, 1_000],
    withRoom: ['unusable', true, 'ok'],
    start: 'unusable',
    left: ['before', 'after'],
  })
})

for (const [what, pattern] of Object.entries({
  folder: undefined,
  log: /\.log$/,
  table: /\.ldb$/,
  manifest: /^MANIFEST/,
})) {
  test(`a server whose ${what} is deleted while it runs writes its sessions again`, async t => {
    const [folder] = await folders(t)
    const group = loopbackGroup(t)
    const start = (): Promise<Cluster> => group('a', { sessions: { storage: diskStorage({ path: folder }) } })
    const first = await start()
    const { id } = first.sessions.create({ attributes: [['cart', 'tea']] })
    await first.leave()
    const second = await start()
    const names = pattern === undefined ? [''] : (await readdir(folder)).filter(name => pattern.test(name))
    t.not(names.length, 0)
    for (const name of names) rmSync(path.join(folder, name), { recursive: true })
    await second.leave()
    const third = await start()
    t.is(third.sessions.find(id)?.get('cart'), 'tea')
    await third.leave()
  })
}

test('files that a compaction deletes do not count as missing', async t => {
  const [folder] = await folders(t)
  const file = await LevelFile.open(folder)
  t.teardown(() => file.close())
  for (let round = 0; round < 20; round++) {
    await file.write([[`key/${round}`, Buffer.alloc(4_000)]])
    let isDone = false
    const compacted = file.compact().finally(() => {
      isDone = true
    })
    while (!isDone) await t.notThrowsAsync(file.verify())
    await compacted
  }
})
