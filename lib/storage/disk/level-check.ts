import { Buffer } from 'node:buffer'
import { open, readdir, readFile, rm, truncate } from 'node:fs/promises'
import path from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { isTableIntact, type Manifest, readLog, readManifest } from './level-format.js'
import { loadLevel, openLevel } from './level-package.js'
import { PersistedFileError } from './persisted-file.js'

/** The name of a write-ahead log. */
export const LOG_NAME: RegExp = /^\d{6,}\.log$/
/** The name of a log or a table. */
export const DATA_NAME: RegExp = /^\d{6,}\.(log|ldb)$/
/**
 * A file that exists from before LevelDB begins a log until the first write to it. It tells the empty log of a process that ended
 * in this time from a log that has lost its content.
 */
export const NEW_LOG_MARK = 'tribeline-new-log'

/** For the folders that will be tried again. classic-level never frees all memory of an instance. */
const probes = new Map<string, ClassicLevel<string, Buffer>>()

/**
 * Verifies a database before LevelDB opens it. LevelDB would skip a damaged block of a log and apply the later ones, take a folder
 * without `CURRENT` for empty, and abort the process on some damaged tables.
 *
 * A log is cut at its first damage. What is left is a state that the database once had.
 *
 * @returns whether the last writes are missing
 * @throws {PersistedFileError}
 */
export async function checkDatabase(folder: string): Promise<boolean> {
  const names = await readdir(folder)
  await assertUnlocked(folder)
  if (!names.some(name => DATA_NAME.test(name) || name === 'CURRENT')) return false
  // Another process may have opened the database meanwhile. Its changes are no damage.
  const cuts = await findCuts(folder, names).finally(() => assertUntouched(folder, names))
  // The newest log first, so that a crash leaves no gap.
  for (const [name, end] of cuts.reverse()) {
    await (end === undefined ? rm(path.join(folder, name)) : truncate(path.join(folder, name), end))
  }
  return cuts.length > 0
}

/** @throws {PersistedFileError} if another process has the database open */
export async function assertUnlocked(folder: string): Promise<void> {
  const Level = await loadLevel()
  // With these options LevelDB takes its lock, and then fails before it reads anything.
  const probe = probes.get(folder) ?? new Level<string, Buffer>(folder, { createIfMissing: false, errorIfExists: true })
  probes.delete(folder)
  await openLevel(probe).catch(({ cause }) => {
    if (['LEVEL_LOCKED', 'LEVEL_IO_ERROR'].includes(cause?.code)) probes.set(folder, probe)
    if (cause?.code === 'LEVEL_LOCKED') throw new PersistedFileError('in use', cause.message)
    if (cause?.code === 'LEVEL_IO_ERROR') throw new PersistedFileError('unusable', cause.message)
  })
}

/** Another process may even have opened the database and ended again. Each opening begins a new log. */
async function assertUntouched(folder: string, names: readonly string[]): Promise<void> {
  const dataIn = (all: readonly string[]): string => all.filter(name => DATA_NAME.test(name)).join()
  await assertUnlocked(folder)
  if (dataIn(await readdir(folder)) !== dataIn(names)) throw new PersistedFileError('in use', 'It has changed')
}

/** The current manifest among these files, if there is one. */
export async function manifestIn(folder: string, names: readonly string[]): Promise<Manifest | undefined> {
  if (!names.includes('CURRENT')) return undefined
  const current = await readFile(path.join(folder, 'CURRENT'), 'latin1')
  const name = names.find(each => `${each}\n` === current)
  return name === undefined ? undefined : readManifest(await readFile(path.join(folder, name)))
}

/** A file that an open database needs and lacks, if there is one. */
export async function missingFile(folder: string): Promise<string | undefined> {
  const before = await manifestIn(folder, await readdir(folder))
  const names = await readdir(folder)
  const after = await manifestIn(folder, names)
  if (before === undefined || after === undefined) return 'The manifest'
  // A compaction may add and delete files meanwhile, so only those count that both manifests name.
  const [needed, present] = [new Set(filesOf(after)), new Set(names)]
  return filesOf(before).find(name => needed.has(name) && !present.has(name))
}

function filesOf({ tables, log }: Manifest): string[] {
  const names = Array.from(tables, number => fileName(number, 'ldb'))
  return log === 0 ? names : [...names, fileName(log, 'log')]
}

/** The name of a log or a table. */
export function fileName(number: number, ending: 'log' | 'ldb'): string {
  return `${String(number).padStart(6, '0')}.${ending}`
}

/** A log, and the length that it must be cut to. Without a length it must go. */
type Cut = [name: string, end?: number]

async function findCuts(folder: string, names: readonly string[]): Promise<Cut[]> {
  const manifest = await manifestIn(folder, names)
  if (manifest === undefined) throw new PersistedFileError('damaged', 'CURRENT names no manifest')
  // Only the manifest with which a database is created names no log. Another one without a log was cut.
  if (manifest.log === 0 && !names.includes('MANIFEST-000001'))
    throw new PersistedFileError('damaged', 'The manifest is incomplete')
  const needed = filesOf(manifest)
  const present = new Set(names)
  for (const name of needed) if (!present.has(name)) throw new PersistedFileError('damaged', `${name} is missing`)
  await checkTables(
    folder,
    needed.filter(name => !LOG_NAME.test(name)),
  )
  const numbers = names.filter(name => LOG_NAME.test(name)).map(name => Number.parseInt(name, 10))
  const logs = numbers.filter(number => number >= manifest.log).sort((a, b) => a - b)
  return await cutsOfLogs(
    folder,
    logs.map(number => fileName(number, 'log')),
    present.has(NEW_LOG_MARK),
  )
}

/** All tables are read into the same memory. New memory for each would cause a full garbage collection after every few. */
async function checkTables(folder: string, names: readonly string[]): Promise<void> {
  let memory = Buffer.alloc(0)
  for (const name of names) {
    const file = await open(path.join(folder, name))
    let length = 0
    try {
      const { size } = await file.stat()
      if (size > memory.length) memory = Buffer.allocUnsafeSlow(2 * size)
      for (let read = -1; read !== 0 && length < size; length += read)
        read = (await file.read(memory, length, size - length)).bytesRead
    } finally {
      await file.close()
    }
    if (!isTableIntact(memory.subarray(0, length)))
      throw new PersistedFileError('damaged', `A checksum in ${name} is wrong`)
  }
}

async function cutsOfLogs(folder: string, logs: readonly string[], mayBeEmpty: boolean): Promise<Cut[]> {
  const from = (index: number): Cut[] => logs.slice(index).map(name => [name])
  let next: bigint | undefined
  for (const [index, name] of logs.entries()) {
    const bytes = await readFile(path.join(folder, name))
    if (bytes.length === 0 && mayBeEmpty) continue
    const { records, end } = readLog(bytes)
    // A write begins with the sequence number of its first change, and the count of its changes.
    const [first, last] = [records[0], records.at(-1)]
    if (next !== undefined && first !== undefined && first.readBigUInt64LE() !== next) return from(index)
    if (last === undefined || end < bytes.length) return [[name, end], ...from(index + 1)]
    next = last.readBigUInt64LE() + BigInt(last.readUInt32LE(8))
  }
  return []
}
