import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Disk } from '../../../lib/backends/embedded/disk/disk.js'
import { JournalFolder } from '../../../lib/backends/embedded/disk/journal/journal-folder.js'
import { Reserve } from '../../../lib/backends/embedded/disk/journal/reserve.js'
import { TABLES } from '../../../lib/backends/embedded/disk/level-folder.js'
import { PersistedFileError } from '../../../lib/backends/embedded/disk/persisted-file.js'
import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import type { SimRuntime } from '../../../lib/testing/sim-runtime.js'
import { DISK_OPTIONS } from './disk-run.js'
import { SimFile } from './sim-file.js'

const ROOT = mkdtempSync(path.join(tmpdir(), 'tribeline-journals-'))
process.on('exit', () => rmSync(ROOT, { recursive: true, force: true }))

/**
 * Simulated processes with `persist` and random member names. `a1` and `a2` share the folder `a`, and `x1` is a client. The databases
 * are simulated. The journals are real files, which is deterministic because all their calls are synchronous.
 */
export class PersistHosts {
  readonly sim: SimCluster<Cluster>
  readonly warnings: string[] = []
  /** The process that has each folder's lock. */
  readonly holders: Map<string, string> = new Map()
  /** How often a process has tried to take a lock. */
  attempts = 0
  /** How long it takes to read a header. */
  readMs = 0
  /** The id of a folder that was copied from another one. */
  readonly copiedIds: Map<string, string> = new Map()
  /** The keys that were written to the databases. */
  readonly written: string[] = []
  /** The limit for the journals of a folder. */
  journalBytesMax: number | undefined
  /** The database of each folder. */
  readonly contents: Map<string, Map<string, Buffer>> = new Map()
  readonly #root = mkdtempSync(path.join(ROOT, 'hosts-'))

  /** `open`: what the application does at its start. */
  constructor(seed: number, open?: (cluster: Cluster, name: string) => unknown) {
    this.sim = new SimCluster({
      seed,
      launch: async ({ name, runtime }) => {
        const cluster = name.startsWith('x')
          ? await createCluster({ runtime, mode: 'client' })
          : await createCluster({ runtime, sessions: { storage: { open: () => this.#disk(name, runtime) } } })
        await open?.(cluster, name)
        return cluster
      },
    })
  }

  journals(folder: string): JournalFolder {
    return new JournalFolder(path.join(this.#root, folder))
  }

  /** The folder with all maps and counters, or with the files of one. */
  tables(folder: string, name = ''): string {
    return path.join(this.#root, folder, TABLES, name)
  }

  /** Lets time pass until the work is done. */
  async done<T>(work: Promise<T> | T): Promise<T> {
    let isDone = false
    const result = Promise.resolve(work).finally(() => (isDone = true))
    await this.sim.runUntil(() => isDone, { within: 60_000, what: 'the work is done' })
    return await result
  }

  async logIn(name: string): Promise<string> {
    const { sessions } = this.sim.node(name)
    const session = sessions.create()
    await this.done(sessions.commit(session.set('user', name)))
    return session.id
  }

  async logOut(name: string, id: string): Promise<void> {
    const { sessions } = this.sim.node(name)
    await this.done(sessions.invalidate(sessions.find(id)!))
  }

  /** Kills all processes, after their changes have had time to reach the disks. */
  async crashAll(): Promise<void> {
    await this.sim.run(1_000)
    for (const { name } of this.sim.members) this.sim.crash(name)
  }

  /** When each of these starting processes is ready, and what it then says about some sessions. */
  async whenReady(names: readonly string[], ids: readonly string[]): Promise<{ afterMs: number; states: string }[]> {
    const found = new Map<string, { afterMs: number; states: string }>()
    const sinceMs = this.sim.sim.now
    const areReady = (): boolean => {
      for (const name of names.filter(one => !found.has(one) && this.sim.member(one).node !== undefined))
        found.set(name, { afterMs: this.sim.sim.now - sinceMs, states: this.states(name, ids) })
      return found.size === names.length
    }
    await this.sim.runUntil(areReady, { within: 90_000, what: 'the processes are ready' })
    return [...found.values()]
  }

  states(name: string, ids: readonly string[]): string {
    return ids.map(id => this.sim.node(name).sessions.stateOf(id)).join(' ')
  }

  #disk(name: string, { clock, random, process }: SimRuntime): Disk {
    const folder = name.slice(0, 1)
    const content = this.contents.get(folder) ?? new Map<string, Buffer>()
    this.contents.set(folder, content)
    const unlock = (): void => void (this.holders.get(folder) === name && this.holders.delete(folder))
    process.atDeath(unlock)
    const open = async (): Promise<SimFile> => {
      await sleep(clock, 1)
      this.attempts++
      if (this.holders.has(folder)) throw new PersistedFileError('in use', 'locked')
      this.holders.set(folder, name)
      const get = (key: string): Promise<Buffer | undefined> =>
        sleep(clock, key === 'file' ? 1 : this.readMs).then(() => content.get(key))
      const file = new SimFile(content, clock, new SimRandom(name), false)
      const writeFile = file.write.bind(file)
      const write: SimFile['write'] = changes => {
        for (const [key] of changes) this.written.push(key)
        return writeFile(changes)
      }
      return Object.assign(file, { get, write, close: async () => unlock() })
    }
    const journals = this.journals(folder)
    const deps = {
      clock,
      options: { ...DISK_OPTIONS, passivateAfterMs: 0 },
      folderId: () => this.copiedIds.get(folder) ?? folder,
      journalFiles: {
        folder: journals,
        reserve: new Reserve(journals, random, 0),
        random,
        bytesMax: this.journalBytesMax,
      },
      tablePlace: { root: path.join(this.#root, folder), sync: async () => {} },
      open,
      setAside: async () => 'away',
      warn: (text: string) => void this.warnings.push(`${name}: ${text}`),
    }
    const disk = new Disk(deps)
    process.atDeath(() => disk.journals?.close())
    return disk
  }
}
