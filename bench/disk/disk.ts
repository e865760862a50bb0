import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  medianRows,
  percentile,
  type Row,
} from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { sharedNow, Worker } from '../harness/worker.js'
import type { DiskOrders } from './disk-member.js'

const BYTES = 4_096
const PER_SECOND = 5_000
const WRITE_MS = 10_000
const SESSIONS = 1_000_000
const MIB = 1_048_576
/** What the process may use for JavaScript's objects, and what the sessions in memory may have. */
const HEAP_MIB = 256
const FILL_WITHIN_MS = 1_800_000

/** What it costs to keep sessions on disk, and what a small process can keep there. */
export const disk: Bench = {
  name: 'disk',
  title: 'Sessions on disk',
  describe:
    `write: a member writes ${PER_SECOND} values of 4 KiB a second for 10 s. rest: a process with a heap of ${HEAP_MIB} MiB ` +
    `creates sessions of 4 KiB. Above ${HEAP_MIB} MiB of them in memory, those that were not used for longest rest on disk. ` +
    'Then some of all ages are read.',
  measures: [
    { key: 'loopP99Ms', title: 'event loop late, p99', unit: 'ms', better: 'less' },
    { key: 'loopMaxMs', title: 'longest', unit: 'ms', better: 'less' },
    { key: 'cpuPercent', title: 'CPU, % of a core', unit: '', better: 'less' },
    { key: 'perSecond', title: 'written', unit: '1/s', better: 'more' },
    { key: 'heapMiB', title: 'heap', unit: 'MiB', better: 'less' },
    { key: 'residentMiB', title: 'RSS', unit: 'MiB', better: 'less' },
    { key: 'folderMiB', title: 'on disk', unit: 'MiB' },
    { key: 'readMs', title: 'read, p50', unit: 'ms', better: 'less' },
    { key: 'readP99Ms', title: 'read, p99', unit: 'ms', better: 'less' },
  ],
  run,
}

async function run({ quick, passes, pickNumbers, progress }: BenchOptions): Promise<BenchResult> {
  const all: Row[] = []
  for (let pass = 1; pass <= passes; pass++) {
    for (const kept of ['memory', 'disk'] as const) {
      progress(`disk: write, ${kept}, pass ${pass}`)
      all.push({ labels: { load: 'write', kept }, values: await write(kept, quick ? 500 : WRITE_MS) })
    }
  }
  for (const sessions of pickNumbers('sessions') ?? [quick ? 4_000 : SESSIONS]) {
    progress(`disk: rest, ${sessions} sessions`)
    all.push({ labels: { load: 'rest', kept: 'disk', sessions }, values: await rest(sessions) })
  }
  const rows = medianRows(all)
  const late = (kept: string): number | null => find(rows, { load: 'write', kept }, 'loopP99Ms')
  const [onDisk, inMemory] = [late('disk'), late('memory')]
  return {
    rows,
    targets: [
      {
        what: 'what the disk adds to the p99 of the event loop',
        wanted: { atMost: 15 },
        unit: 'ms',
        measured: onDisk === null || inMemory === null ? null : onDisk - inMemory,
      },
    ],
  }
}

async function write(kept: 'memory' | 'disk', forMs: number): Promise<Row['values']> {
  return withMember([], async (member, folder) => {
    await member.ask('join', { group: loopbackGroup(1), path: kept === 'disk' ? folder : undefined })
    const { loopP99Ms, loopMaxMs, cpuMs, written } = await member.ask('write', {
      bytes: BYTES,
      perSecond: PER_SECOND,
      forMs,
    })
    return { loopP99Ms, loopMaxMs, cpuPercent: (cpuMs / forMs) * 100, perSecond: (written * 1_000) / forMs }
  })
}

async function rest(sessions: number): Promise<Row['values']> {
  return withMember([`--max-old-space-size=${HEAP_MIB}`], async (member, folder) => {
    await member.ask('join', { group: loopbackGroup(1), path: folder, memoryMaxBytes: HEAP_MIB * MIB })
    const startedAt = sharedNow()
    const ids = await member.ask('fill', { sessions, bytes: BYTES, attributes: 1 }, FILL_WITHIN_MS)
    const elapsedMs = sharedNow() - startedAt
    const waits = [...(await member.ask('read', ids))].sort((a, b) => a - b)
    const { heap, resident } = await member.ask('memory', undefined)
    return {
      perSecond: (sessions * 1_000) / elapsedMs,
      heapMiB: heap / MIB,
      residentMiB: resident / MIB,
      folderMiB: bytesIn(folder) / MIB,
      readMs: percentile(waits, 0.5),
      readP99Ms: percentile(waits, 0.99),
    }
  })
}

async function withMember<T>(
  flags: readonly string[],
  measure: (member: Worker<DiskOrders>, folder: string) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-bench-'))
  const member = new Worker<DiskOrders>('disk/disk-member.js', ['--expose-gc', ...flags])
  try {
    return await measure(member, folder)
  } finally {
    await member.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Files that the database replaces meanwhile do not count. */
function bytesIn(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return files.reduce((sum, name) => sum + (statSync(path.join(folder, name), { throwIfNoEntry: false })?.size ?? 0), 0)
}
