/**
 * Fills `maxMemoryBytes` with small sessions, between which other work uses the pools of memory. It prints how much memory the
 * sessions use, as a multiple of the limit. Run it with `--expose-gc`.
 */
import { Buffer } from 'node:buffer'
import { setImmediate as turn } from 'node:timers/promises'
import { encodeValue } from '../../lib/channel/wire/value-codec.js'
import { createCluster, SessionUnavailableError } from '../../lib/index.js'
import { until } from './loopback-cluster.js'

const LIMIT = 8 * 1_048_576
const PAGE = 'p'.repeat(2_000)

const { sessions } = await createCluster({
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  sessions: { maxMemoryBytes: LIMIT },
  // Recent writes have a limit of their own.
  replication: { ringBytes: 0, joinTimeoutMs: 0 },
})

function usedBytes(): number {
  gc?.()
  gc?.()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

const before = usedBytes()
try {
  for (;;) {
    sessions.create({ attributes: Object.entries({ csrf: crypto.randomUUID(), flash: { text: 'hello' } }) })
    for (let page = 0; page < 5; page++) for (const value of [Buffer.from(PAGE), [PAGE]]) encodeValue(value)
    if (sessions.size % 10 === 0) await turn()
  }
} catch (error) {
  if (!(error instanceof SessionUnavailableError)) throw error
}
const times = (): number => (usedBytes() - before) / LIMIT
await until(() => times() < 2, 20_000).catch(() => {})
process.stdout.write(JSON.stringify({ sessions: sessions.size, times: times() }), () => process.exit())
