// The commands for keys on three real servers with a million keys, under traffic.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { loopbackGroup } from '../../bench/harness/loopback.js'
import { Worker } from '../../bench/harness/worker.js'
import type { CacheOrders } from './large-cache-server.js'

const KEYS = 1_000_000
const MATCHING = 120_000
const BATCH = 1_000

const group = loopbackGroup(3, 'static')
const secret = group.group.repeat(2)
const servers = [0, 1, 2].map(() => new Worker<CacheOrders>('../test/deployments/large-cache-server.js'))
const open = (at: number): Promise<number> => servers[at]!.ask('open', { name: `web${at}`, group, secret })
const sizes = (): Promise<number[]> => Promise.all(servers.map(server => server.ask('size', null)))
const keyAt = (at: number): string => (at % 25 < 3 ? `product:${at} green tea` : `page:${at}`)
const LAST_PAGE = keyAt(KEYS - 1)

async function shell(script: string): Promise<string> {
  const flags = `--group ${group.group} --member 127.0.0.1:${group.receiverPort} --address 127.0.0.1`
  const setUp = `set -o pipefail; tribeline() { node dist/esm/cli.js "$@" ${flags}; }`
  const env = { ...process.env, CLUSTER_SECRET: secret }
  const startMs = performance.now()
  const { stdout } = await promisify(execFile)('bash', ['-c', `${setUp}; ${script}`], { env })
  console.log(`${Math.round(performance.now() - startMs)} ms: ${script}`)
  return stdout.trim()
}

/** Reads a key on each server ten times a second, until the work is done. Returns when each read began, and its result. */
async function readsDuring(ports: readonly number[], work: Promise<unknown>): Promise<[atMs: number, text: string][]> {
  const reads: Promise<[number, string]>[] = []
  const read = async (port: number, atMs = performance.now()): Promise<[number, string]> => {
    const response = await fetch(`http://127.0.0.1:${port}/${LAST_PAGE}`, { signal: AbortSignal.timeout(5_000) })
    assert.equal(response.status, 200)
    return [atMs, await response.text()]
  }
  const done = work.then(() => true)
  while (!(await Promise.race([done, delay(100, false)]))) reads.push(...ports.map(port => read(port)))
  return await Promise.all(reads)
}

const ports = [await open(0)]
for (let from = 0; from < KEYS; from += BATCH)
  await servers[0]!.ask(
    'set',
    Array.from({ length: BATCH }, (_, at) => keyAt(from + at)),
  )
ports.push(await open(1), await open(2))

const pipe = shell("tribeline keys keyv --match 'shop:product:*' --list | tribeline delete keyv --stdin")
assert.deepEqual(new Set((await readsDuring(ports, pipe)).map(([, text]) => text)), new Set(['hit']))
assert.equal(await pipe, 'Deleted 120,000 keys of keyv')
assert.deepEqual(await sizes(), Array(3).fill(KEYS - MATCHING))
assert.equal(await shell("tribeline keys keyv --match 'product:*' --list || echo none"), 'none')

const clear = shell('tribeline clear keyv --yes')
const reading = readsDuring(ports, clear)
while ((await sizes()).some(size => size === KEYS - MATCHING)) await delay(20)
await servers[1]!.ask('set', ['page:7'])
const reads = await reading
const firstMissMs = Math.min(...reads.flatMap(([atMs, text]) => (text === 'miss' ? atMs : [])))
const lastHitMs = Math.max(...reads.flatMap(([atMs, text]) => (text === 'hit' ? atMs : [])))
console.log(`The last old entry was served ${Math.round(lastHitMs - firstMissMs)} ms after the first miss`)
assert.ok(Math.abs(lastHitMs - firstMissMs) < 1_000)
assert.equal(await clear, 'Deleted 880,000 keys of keyv')
assert.deepEqual(await sizes(), [1, 1, 1])
process.exit()
