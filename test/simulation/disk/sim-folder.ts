import { sleep } from '../../../lib/base/runtime/time-limit.js'
import type { SessionStorage } from '../../../lib/replication/record-persistence.js'
import { IDENTITY } from '../../../lib/storage/disk/level-folder.js'
import * as persistFolder from '../../../lib/storage/disk/persist-folder.js'
import * as persistedFile from '../../../lib/storage/disk/persisted-file.js'
import type { Launch } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { DISK_OPTIONS } from './disk-run.js'
import { SimFile } from './sim-file.js'
import { SimVolume } from './sim-volume.js'

/** The code for folders, of this release or another one. */
export type FolderLibrary = typeof persistFolder & typeof persistedFile

/** A `persist` folder at the root of a simulated volume. The code for journals and tables is the real one. Only LevelDB is replaced. */
export class SimFolder {
  id: string
  readonly volume: SimVolume
  readonly database: Map<string, Buffer> = new Map()
  /** The last database whose sessions were set aside. */
  readonly oldSessions: Map<string, Buffer> = new Map()
  /** The keys that were written to the database. */
  readonly written: string[] = []
  /** The process that has the lock. */
  holder: string | undefined
  /** How often a process has tried to take the lock. */
  attempts = 0
  /** How often all records were read. */
  scans = 0
  /** How long it takes to read a header, and how much longer than usual to write. */
  readMs = 0
  writeMs = 0
  /** How long it takes to check an unlocked database for damage. */
  checkMs = 0
  journalBytesMax: number | undefined
  reserveBytes = 0

  constructor(id: string, seed: number | string = 1) {
    this.id = id
    this.volume = new SimVolume(new SimRandom(`volume ${id} ${seed}`))
  }

  storageOf(
    { name, runtime: { clock, random, process } }: Launch,
    warn: (text: string) => void = () => {},
    { openPersistFolder, PersistedFileError }: FolderLibrary = { ...persistFolder, ...persistedFile },
  ): SessionStorage {
    const { volume, database, journalBytesMax, reserveBytes } = this
    let hasId = false
    const unlock = (): void => void (this.holder === name && (this.holder = undefined))
    process.atDeath(unlock)
    const check = (error: string | undefined): void => {
      if (error !== undefined) throw new PersistedFileError('unusable', error)
    }
    const open = async (): Promise<SimFile> => {
      await sleep(clock, 1)
      this.attempts++
      check(volume.fails?.('open', 'database'))
      if (!volume.files('/').includes(`/${IDENTITY}`)) volume.write(IDENTITY, Buffer.from(this.id))
      hasId = true
      if (this.holder === undefined && this.checkMs > 0) await sleep(clock, this.checkMs)
      if (this.holder !== undefined) throw new PersistedFileError('in use', 'locked')
      this.holder = name
      const get = (key: string): Promise<Buffer | undefined> =>
        sleep(clock, key === 'file' ? 1 : this.readMs).then(() => database.get(key))
      const file = new SimFile(database, clock, new SimRandom(name), false)
      const writeFile = file.write.bind(file)
      const write: SimFile['write'] = async changes => {
        check(
          volume.fails?.('write', 'database') ?? volume.room?.error ?? (volume.leftBytes === 0 ? 'ENOSPC' : undefined),
        )
        if (this.writeMs > 0) await sleep(clock, this.writeMs)
        for (const [key] of changes) this.written.push(key)
        await writeFile(changes)
      }
      const scan = file.entries.bind(file)
      const entries: SimFile['entries'] = prefix => {
        if (prefix === 'all/') this.scans++
        return scan(prefix)
      }
      return Object.assign(file, { get, entries, write, close: async () => unlock() })
    }
    const deps = {
      ...{ clock, random, journalBytesMax, reserveBytes, open, warn },
      root: '/',
      fs: volume.mount(clock),
      options: { ...DISK_OPTIONS, passivateAfterMs: 0 },
      folderId: () => (hasId ? this.id : undefined),
      setAside: async () => 'away',
      openOld: async () => {
        this.oldSessions.clear()
        return new SimFile(this.oldSessions, clock, new SimRandom(name), false)
      },
    }
    return { open: () => openPersistFolder(deps) }
  }
}
