import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { signFile } from '../../lib/integrations/deploy/index.js'
import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  medianRows,
  type Row,
  type Target,
} from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { RedisProcess } from '../harness/redis-process.js'
import { Worker } from '../harness/worker.js'
import { costOfKeys } from './keys.js'
import { costOf } from './messaging.js'
import type { SharedOrders } from './shared-member.js'

const USES = ['pubsub', 'socket.io'] as const
const PARTS = ['keys', ...USES, 'deploy', 'maps'] as const
const NODES = 3
const MANY = 1_000_000
const MANY_WITHIN_MS = 900_000
const FILE_BYTES = 200_000_000

/** What caches, rate limits, messages, large maps and deployments cost. */
export const shared: Bench = {
  name: 'shared',
  title: 'Caches, rate limits, messages, large maps and deployment',
  describe:
    'Three processes with a secret, beside three that use Redis in clear text. CPU is that of all processes, Redis included. ' +
    'keys: Keyv writes (set), 90 % reads (mix), an approximate rate limiter (sum) and an exact one, on 1,000 keys (hot) or new ones, ' +
    'with 1 or 32 calls at once; whole Express requests (web); and the memory for a key on one server (bytes). ' +
    'pubsub, socket.io: all three send and get messages of 130 bytes, with a pause of 1 ms after each or after each 32. ' +
    'Each has one Socket.IO client in its process. deploy: one file of 200 MB goes to all three. ' +
    'clear, expire: two processes have a map with a million keys, which all go at once. join: the second one copies it. ' +
    'flood: a million new keys for counters. ' +
    `--kind chooses among ${PARTS.join(', ')}.`,
  measures: [
    { key: 'cpuUs', title: 'CPU of a call or delivery', unit: 'µs CPU', better: 'less' },
    { key: 'bytes', title: 'memory for a key', unit: 'B', better: 'less' },
    { key: 'moreMiB', title: 'more memory', unit: 'MiB', better: 'less' },
    { key: 'turnMs', title: 'longest turn', unit: 'ms', better: 'less' },
    { key: 'runningMs', title: 'without waits for a core', unit: 'ms', better: 'less' },
    { key: 'seconds', title: 'time', unit: 's', better: 'less' },
  ],
  run,
}

async function run(options: BenchOptions): Promise<BenchResult> {
  const { quick, passes, progress, pick } = options
  const redis = await RedisProcess.start()
  const all: Row[] = []
  const parts = pick('kind', PARTS) ?? PARTS
  const count = quick ? 100 : 3_000
  const targets: Target[] = []
  try {
    if (parts.includes('keys')) {
      const keys = await costOfKeys(redis, options)
      all.push(...keys.rows)
      targets.push(...keys.targets)
    }
    for (let pass = 1; pass <= passes; pass++) {
      progress(`shared: pass ${pass}`)
      for (const use of USES.filter(one => parts.includes(one))) {
        if (redis) all.push(...(await costOf(use, redis, count)))
        all.push(...(await costOf(use, undefined, count)))
      }
      if (parts.includes('deploy'))
        all.push(await withMembers(members => deployment(members, quick ? FILE_BYTES / 100 : FILE_BYTES)))
    }
    if (parts.includes('maps'))
      all.push(...(await withMembers(members => manyKeys(members, quick ? MANY / 200 : MANY), 2)))
  } finally {
    await redis?.stop()
  }
  const rows = medianRows(all)
  const longest = (kinds: string[], key: string): number | null =>
    parts.includes('maps') ? Math.max(...kinds.map(kind => find(rows, { kind }, key) ?? Infinity)) : null
  return {
    rows,
    targets: [
      ...targets,
      {
        what: 'longest turn of the event loop while a million keys go',
        wanted: { atMost: 50 },
        unit: 'ms',
        measured: longest(['clear', 'expire'], 'turnMs'),
      },
      {
        what: 'the same while they come or go, without waits for a core',
        wanted: { atMost: 50 },
        unit: 'ms',
        measured: longest(['fill', 'join', 'clear', 'expire', 'flood'], 'runningMs'),
      },
      {
        what: 'more memory for a file of 200 MB',
        wanted: { atMost: 47 },
        unit: 'MiB',
        measured: find(rows, { kind: 'deploy' }, 'moreMiB'),
      },
    ],
  }
}

type Members = Worker<SharedOrders>[]

async function withMembers<T>(work: (members: Members) => Promise<T>, count = NODES): Promise<T> {
  const members = Array.from({ length: count }, () => new Worker<SharedOrders>('state/shared-member.js'))
  const group = loopbackGroup(count)
  try {
    await Promise.all(members.map((one, at) => one.ask('join', { name: `node${at}`, group })))
    return await work(members)
  } finally {
    await Promise.all(members.map(one => one.stop()))
  }
}

async function manyKeys(members: Members, keys: number): Promise<Row[]> {
  const [writer, reader] = members as [Members[number], Members[number]]
  const hold = (records: number): Promise<unknown> =>
    Promise.all(members.map(one => one.ask('holds', records, MANY_WITHIN_MS)))
  const longestTurn = async (): Promise<Row['values']> => {
    const all = await Promise.all(members.map(one => one.ask('longestTurn', null)))
    return {
      turnMs: Math.max(...all.map(one => one.turnMs)),
      runningMs: Math.max(...all.map(one => one.runningMs)) || null,
    }
  }
  const rows: Row[] = []
  const measure = async (kind: string, work: () => Promise<unknown>): Promise<number> => {
    await longestTurn()
    const startMs = performance.now()
    await work()
    const ms = performance.now() - startMs
    rows.push({ labels: { kind, together: keys }, values: { ...(await longestTurn()), seconds: ms / 1_000 } })
    return ms
  }
  await Promise.all(members.map(one => one.ask('open', null)))
  const fillMs = await measure('fill', () => writer.ask('fill', { keys }, MANY_WITHIN_MS).then(() => hold(keys)))
  await measure('join', () => reader.ask('reopen', null, MANY_WITHIN_MS))
  await measure('clear', () => writer.ask('clear', null).then(() => hold(0)))
  await writer.ask('fill', { keys, endsInMs: 1.7 * fillMs + 2_000 }, MANY_WITHIN_MS)
  await hold(keys)
  await measure('expire', () => hold(0))
  await measure('flood', () => writer.ask('flood', keys, MANY_WITHIN_MS))
  return rows
}

async function deployment(members: Members, bytes: number): Promise<Row> {
  const root = mkdtempSync(join(tmpdir(), 'bench-deploy-'))
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  const publicKeys = [String(publicKey.export({ type: 'spki', format: 'pem' }))]
  try {
    writeFileSync(join(root, 'app'), randomBytes(bytes))
    await signFile(join(root, 'app'), { privateKey })
    for (const [at, one] of members.entries())
      await one.ask('deploy', { publicKeys, deployDir: join(root, `to${at}`), watchDir: join(root, `from${at}`) })
    const startMs = performance.now()
    for (const file of ['app', 'app.sig']) renameSync(join(root, file), join(root, 'from0', file))
    await Promise.all(members.map(one => one.ask('deployed', null)))
    const seconds = (performance.now() - startMs) / 1_000
    const moreMiB = Math.max(...(await Promise.all(members.map(one => one.ask('peak', null)))))
    return { labels: { kind: 'deploy', together: 1 }, values: { moreMiB, seconds } }
  } finally {
    await Promise.all(members.map(one => one.stop()))
    rmSync(root, { recursive: true })
  }
}
