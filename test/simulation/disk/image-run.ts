import { MAX_AHEAD_MS } from '../../../lib/replication/model/hybrid-clock.js'
import type { SessionStorage } from '../../../lib/replication/record-persistence.js'
import { isRecordEntry, type PersistedCopy } from '../../../lib/replication/repair/persisted-copy.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { ImageSite } from '../image-site.js'
import { WRITE_MS_MAX } from './sim-file.js'
import { SimFolder } from './sim-folder.js'

/** The image that a clean shutdown leaves. */
export const IMAGE = '/tribeline-journals/image'
const RECORDS = 'all/'
const RESTARTS = 6
const STOP_MS = 30_000
/** An image also has the accesses that were too recent to be announced. A session without an idle limit has the longest such time. */
const UNANNOUNCED_MS = 62_000
/** Times are rounded, and the group's clock is adjusted. */
const CLOCK_MS = 100

/** Whether a folder has an image. */
export function hasImage({ volume }: SimFolder): boolean {
  return volume.files('/tribeline-journals').includes(IMAGE)
}

/**
 * A host stops and starts again and again, perhaps while another one serves. Its image is left alone, damaged, cut off by a kill, or
 * replaced by an earlier one. Each start must restore exactly what the database has. `loaded`: how many have used an image.
 */
export async function runImages(seed: number): Promise<{ faults: string[]; loaded: number }> {
  const random = new SimRandom(`images ${seed}`)
  const folders = { a: new SimFolder('a', seed), b: new SimFolder('b', seed) }
  const { volume } = folders.a
  const faults = new Set<string>()
  let loaded = 0
  const site = new ImageSite(seed, (name, launch) => {
    const folder = name.startsWith('a') ? folders.a : folders.b
    const { scans } = folder
    const restored = (copy: PersistedCopy): void => {
      if (folder.scans === scans) loaded++
      for (const fault of differences(copy, folder.database)) faults.add(`${name} ${fault}`)
    }
    return { sessions: { storage: watched(folder.storageOf(launch), restored) }, replication: { chunkBytes: 400 } }
  })
  const { sim } = site
  const names = random.pick([['a1'], ['a1', 'a2']])
  const [other] = random.chance(0.5) ? await sim.started('b1') : []
  let earlier: Buffer | undefined
  for (let restart = 0; restart < RESTARTS; restart++) {
    for (const name of names) sim.start(name)
    await sim.runUntil(() => names.every(name => sim.member(name).node), { within: 90_000, what: 'the host is back' })
    if (hasImage(folders.a)) faults.add('an image has outlived a start')
    const nodes = names.map(name => sim.node(name))
    await site.busy(random.pick(nodes), () => sim.run(random.between(500, 1_500)))
    const fate = random.pick(['kept', 'kept', 'kept', 'damaged', 'killed', 'earlier'])
    const isOver = (): boolean =>
      nodes.every(({ state }) => state === 'left') || (fate === 'killed' && hasImage(folders.a))
    const stop = async (): Promise<void> => {
      const [startMs, before] = [sim.sim.now, folders.a.written.length]
      await sim.runUntil(isOver, { within: 600_000, what: 'the host has left' })
      // A stop waits for its last writes. With small limits, the disk is slower than the other host's visitors.
      const diskMs = WRITE_MS_MAX * (folders.a.written.length - before)
      if (sim.sim.now - startMs > STOP_MS + diskMs) faults.add('a stop has waited for more than its disk')
    }
    for (const node of nodes) void node.leave()
    await (other === undefined ? stop() : site.busy(other, stop))
    for (const name of names) sim.crash(name)
    const image = hasImage(folders.a) ? volume.read(IMAGE) : undefined
    if (fate === 'earlier' && earlier !== undefined) volume.write(IMAGE, earlier)
    if (fate === 'damaged' && image?.length) {
      image[random.uint32() % image.length]! ^= 1 << (random.uint32() % 8)
      volume.write(IMAGE, image)
    } else earlier = image ?? earlier
    await sim.run(random.between(1, 8_000))
  }
  return { faults: [...faults], loaded }
}

/** Calls `restored` when a copy has its records, and no journal is merged yet. */
function watched(storage: SessionStorage, restored: (copy: PersistedCopy) => void): SessionStorage {
  return {
    open(clock) {
      const disk = storage.open(clock)
      const scopeOf = disk.scope.bind(disk)
      disk.scope = (...given) => {
        const scope = scopeOf(...given)
        const open = scope.open.bind(scope)
        scope.open = copy => {
          const claim = copy.claim.bind(copy)
          copy.claim = () => {
            copy.claim = claim
            restored(copy)
            claim()
          }
          return open(copy)
        }
        return scope
      }
      return disk
    },
  }
}

function* differences(copy: PersistedCopy, database: ReadonlyMap<string, Buffer>): Iterable<string> {
  const stored = [...database].filter(([key, entry]) => key.startsWith(RECORDS) && isRecordEntry(entry))
  for (const key of copy.keys())
    if (copy.records.has(key) && !stored.some(([each]) => each === RECORDS + key)) yield 'has a record that has ended'
  for (const [inFile, entry] of stored) {
    const key = inFile.slice(RECORDS.length)
    const own = copy.records.has(key) ? Buffer.from(copy.entry(key)!) : undefined
    if (own === undefined) yield 'lacks a record'
    else if (own.compare(entry, 0, 8, 0, 8) !== 0) yield 'has a record in another state'
    else {
      const laterMs = own.readDoubleLE(8) - entry.readDoubleLE(8)
      const wasRead = !own.subarray(16).equals(entry.subarray(16))
      // A start from the database dates an access that has arrived late back to its stamp.
      if (laterMs < -MAX_AHEAD_MS || laterMs > (wasRead ? UNANNOUNCED_MS : CLOCK_MS)) yield 'has a wrong idle time'
    }
  }
}
