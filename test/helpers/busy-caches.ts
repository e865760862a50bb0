/**
 * Logs users in while two caches keep replacing their values, restarts gracefully, and prints what is left. Arguments: the folder, and
 * the MiB of the container and of the sessions.
 */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { createCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'

const MIB = 1_048_576
const ROUNDS = 100
const [root, containerMiB, sessionsMiB] = process.argv.slice(2)
process.constrainedMemory = () => Number(containerMiB) * MIB

async function start() {
  const cluster = await createCluster({ mode: 'standalone', persist: `${root}/sessions` })
  const caches = ['pages', 'queries'].map(name => new KeyvTribeline({ cluster, name }))
  await Promise.all(caches.map(cache => cache.get('key')))
  return { cluster, caches, keys: () => cluster.map('pages').size + cluster.map('queries').size }
}

const warnings = new Set<unknown>()
process.on('warning', ({ code }: NodeJS.ErrnoException) => warnings.add(code))
const first = await start()
const ids: string[] = []
for (let round = 0, sets = 0; round < ROUNDS; round++) {
  // About 2 MB in each round, and at most 20 MB a second.
  const paced = sleep(100)
  for (let left = 100; left > 0; left--) await first.caches[sets % 2]!.set(`key ${sets++}`, randomBytes(20_000))
  for (const cache of first.caches) await cache.set('round', round)
  while (ids.length * 4_000 < (Number(sessionsMiB) * MIB * (round + 1)) / ROUNDS)
    ids.push(first.cluster.sessions.create({ attributes: [['cart', randomBytes(4_000)]] }).id)
  await paced
}
const keys = first.keys()
await first.cluster.drain({ graceMs: 0 })

const second = await start()
const rounds = await Promise.all(second.caches.map(cache => cache.get<number>('round')))
const lostSessions = ids.filter(id => second.cluster.sessions.find(id) === undefined).length
const isOutdated = rounds.some(round => round !== undefined && round !== ROUNDS - 1)
console.log(
  JSON.stringify({ lostSessions, isOutdated, lostKeys: keys - second.keys(), warnings: [...warnings].sort() }),
)
await second.cluster.leave()
