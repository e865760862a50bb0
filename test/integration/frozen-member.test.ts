import { fork } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { createCluster } from '../../lib/index.js'
import { collectGarbage } from '../helpers/collect-garbage.js'
import { listing, until } from '../helpers/loopback-cluster.js'
import { patientRuntime } from '../helpers/patient-runtime.js'
import { testWith } from '../helpers/platform.js'

const MEMBER = fileURLToPath(new URL('../helpers/member-process.js', import.meta.url))
const DELTAS = 100_000
const SESSIONS = 1_000
const BURST = 500

testWith('SIGSTOP')(
  'a frozen member uses bounded memory on the others, does not delay them, and catches up after it thaws',
  async t => {
    const group = `test-${randomBytes(6).toString('hex')}`
    const port = randomInt(20_000, 60_000)
    const options = { group, membership: { bind: '127.0.0.1', port }, receiver: { address: '127.0.0.1', port: 0 } }
    const here = await createCluster({ ...options, name: 'here', sessions: { ack: 'none' } })
    const membership = { ...options.membership, ...listing(here) }
    const other = await createCluster({ ...options, membership, name: 'other' })
    t.teardown(() => Promise.all([here.leave(), other.leave()]))
    const child = fork(MEMBER, ['frozen', group, JSON.stringify(membership)])
    t.teardown(() => child.kill('SIGKILL'))
    await once(child, 'message')
    await until(() => here.members.length === 2)

    const sessions = Array.from({ length: SESSIONS }, () => here.sessions.create())
    process.kill(child.pid ?? 0, 'SIGSTOP')
    const value = 'x'.repeat(200)
    const beforeMiB = heldMiB()
    // This clock counts waits in full, but leaves out the time in which a busy machine does not run this thread.
    const { clock } = patientRuntime()
    let slowestMs = 0
    for (let i = 0; i < DELTAS; i++) {
      const session = sessions[i % SESSIONS]
      session?.set('value', value + i)
      if (session) here.sessions.commit(session)
      if (i % BURST !== BURST - 1) continue
      const startedMs = clock.monotonic()
      sessions[0]?.set('probe', i)
      const ack = { ack: 'applied', copies: 1, ackTimeoutMs: 10_000 } as const
      if (sessions[0]) t.like(await here.sessions.commit(sessions[0], ack), { outcome: 'met' })
      slowestMs = Math.max(slowestMs, clock.monotonic() - startedMs)
    }
    const grownMiB = heldMiB() - beforeMiB
    t.log(`${grownMiB.toFixed(0)} MiB more in use, slowest acknowledged write ${slowestMs.toFixed(0)} ms`)
    t.true(grownMiB < 250, `${grownMiB} MiB`)
    // A write that waits for the frozen member takes longer than `membership.dropTime`, which is 3,000 ms.
    t.true(slowestMs < 2_500, `${slowestMs} ms`)

    process.kill(child.pid ?? 0, 'SIGCONT')
    const wanted = (): string => JSON.stringify(here.replication.replica.copy.buckets.hashes)
    let got = ''
    for (let round = 0; round < 100 && got !== wanted(); round++) {
      child.send({})
      const [answer] = (await once(child, 'message')) as [{ records: string }]
      got = answer.records
      await new Promise(resolve => setTimeout(resolve, 100))
    }
    t.true(got === wanted(), 'the copies are equal')
  },
)

/** Memory in use after a full collection. */
function heldMiB(): number {
  collectGarbage()
  const { heapUsed, external } = process.memoryUsage()
  return (heapUsed + external) / 2 ** 20
}
