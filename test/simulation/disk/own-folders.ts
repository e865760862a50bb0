import { sleep } from '../../../lib/base/runtime/time-limit.js'
import type { SessionsOptions } from '../../../lib/index.js'
import type { SessionStorage } from '../../../lib/replication/record-persistence.js'
import { Disk } from '../../../lib/storage/disk/disk.js'
import { PersistedFileError } from '../../../lib/storage/disk/persisted-file.js'
import type { Launch } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { DISK_OPTIONS } from './disk-run.js'
import { PersistHosts } from './persist-hosts.js'
import { SimFile } from './sim-file.js'

/** The same hosts with `diskStorage`. `a1` and `a2` are two processes of the member `a`, as in a reload. `w1` has the weight 0. */
export class OwnFolders extends PersistHosts {
  /** The folders that cannot be opened or written. */
  readonly full: Set<string> = new Set()
  /** How often any disk was asked to write at once. */
  flushes = 0
  syncMs: number = DISK_OPTIONS.syncMs
  readonly #sessions: SessionsOptions

  constructor(seed: number, sessions: SessionsOptions = {}) {
    super(seed)
    this.#sessions = sessions
  }

  protected override optionsOf(launch: Launch): { name: string; sessions: SessionsOptions } {
    const name = launch.name[0]!
    const own = name === 'm' ? {} : name === 'w' ? { weight: 0 } : { storage: this.#storageOf(launch) }
    return { name, sessions: { ...this.#sessions, ...own } }
  }

  #storageOf({ name, runtime: { clock, process } }: Launch): SessionStorage {
    const folder = this.folder(name[0])
    const unlock = (): void => void (folder.holder === name && (folder.holder = undefined))
    const check = (): void => {
      if (this.full.has(folder.id)) throw new PersistedFileError('unusable', 'No space left on device')
    }
    process.atDeath(unlock)
    const open = async (): Promise<SimFile> => {
      check()
      if (folder.holder !== undefined) throw new PersistedFileError('in use', 'locked')
      folder.holder = name
      const file = new SimFile(folder.database, clock, new SimRandom(name), false)
      const writeFile = file.write.bind(file)
      const write: SimFile['write'] = async changes => {
        check()
        if (folder.writeMs > 0) await sleep(clock, folder.writeMs)
        await writeFile(changes)
      }
      return Object.assign(file, { write, close: async () => unlock() })
    }
    const options = { ...DISK_OPTIONS, syncMs: this.syncMs, passivateAfterMs: 0 }
    const warn = (text: string): void => void this.warnings.push(`${name}: ${text}`)
    const disk = new Disk({ clock, options, open, warn, setAside: async () => 'away' })
    const store = disk.stored.bind(disk)
    const stored = (): Promise<boolean> => {
      this.flushes++
      return store()
    }
    return { open: () => Object.assign(disk, { stored }) }
  }
}
