import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { ExecutionContext } from 'ava'
import { createCluster } from '../../lib/index.js'
import type { ScopeStats } from '../../lib/replication/replica-scope.js'
import { listing, until } from '../helpers/loopback-cluster.js'
import { testWith } from '../helpers/platform.js'

const COUNTER = fileURLToPath(new URL('../helpers/counter-process.js', import.meta.url))
const SESSIONS = 20
const ROUNDS = 5
/** Longer than `replication.stallFenceMs`, so that the member notices, and shorter than `membership.dropTime`. */
const STALL_MS = 1_500

interface Node {
  readonly child: ChildProcess
  readonly port: number
}

interface Client {
  /** By name, as they are sent. */
  readonly cookies: Map<string, string>
  /** The count in the last answer, which is saved. */
  count: number
}

/** Starts two servers as child processes, and a member in this process. `halt`: what SIGSTOP does to their clocks. */
async function start(
  t: ExecutionContext,
  membership: object,
  halt: 'stop' | 'suspend' = 'stop',
): Promise<{ a: Node; b: Node; gone: () => boolean }> {
  const group = `test-${randomBytes(6).toString('hex')}`
  const port = randomInt(20_000, 60_000)
  const secret = randomBytes(16).toString('hex')
  const watcher = await createCluster({
    name: 'watcher',
    group,
    membership: { bind: '127.0.0.1', port, ...membership },
    receiver: { address: '127.0.0.1', port: 0 },
  })
  t.teardown(() => watcher.leave())
  let gone = false
  watcher.on('memberDisappeared', member => (gone ||= member.name === 'a'))
  const node = async (name: string): Promise<Node> => {
    const child = fork(COUNTER, [
      name,
      group,
      String(port),
      secret,
      JSON.stringify({ ...membership, ...listing(watcher) }),
      halt,
    ])
    t.teardown(() => child.kill('SIGKILL'))
    const [message] = (await once(child, 'message')) as [{ port: number }]
    return { child, port: message.port }
  }
  const [a, b] = await Promise.all([node('a'), node('b')])
  await until(() => watcher.members.length === 2)
  return { a, b, gone: () => gone }
}

const agent = new Agent({ keepAlive: true })

function increment({ port }: Node, client: Client): Promise<number> {
  return new Promise((resolve, reject) => {
    const headers = { cookie: [...client.cookies.values()].join('; '), 'content-length': '0' }
    const req = request({ host: '127.0.0.1', port, method: 'POST', agent, headers }, res => {
      for (const line of res.headers['set-cookie'] ?? []) {
        const [pair = ''] = line.split(';')
        client.cookies.set(pair.slice(0, pair.indexOf('=')), pair)
      }
      let body = ''
      res.setEncoding('utf8')
      res.on('data', (text: string) => (body += text))
      res.on('end', () => (res.statusCode === 200 ? resolve(Number(body)) : reject(new Error(`${res.statusCode}`))))
    })
    req.on('error', reject)
    req.end()
  })
}

async function statsOf({ child }: Node): Promise<ScopeStats> {
  child.send({})
  const [stats] = (await once(child, 'message')) as [ScopeStats]
  return stats
}

/**
 * Stops `a`, increments every session on `b`, sends `a` a request for each session, and continues `a`. These requests run
 * before any timer of `a`, and must still count on from the writes of `b`.
 */
async function stopAndGoOn(
  t: ExecutionContext,
  nodes: { a: Node; b: Node },
  asleep: () => Promise<void>,
): Promise<void> {
  const { a, b } = nodes
  const clients = Array.from({ length: SESSIONS }, (): Client => ({ cookies: new Map(), count: 0 }))
  await Promise.all(clients.map(async client => (client.count = await increment(a, client))))
  // One other member has acknowledged each write. That may have been the watcher, so this waits for `b`.
  while ((await statsOf(b)).records < SESSIONS) await delay(20)

  process.kill(a.child.pid ?? 0, 'SIGSTOP')
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(clients.map(async client => (client.count = await increment(b, client))))
  }
  t.true(clients.every(({ count }) => count === 1 + ROUNDS))
  const waiting = clients.map(client => increment(a, client))
  await asleep()
  process.kill(a.child.pid ?? 0, 'SIGCONT')

  const answers = await Promise.all(waiting)
  const stats = await statsOf(a)
  t.log(`${stats.fencedMs.toFixed(0)} ms behind the fence`)
  t.deepEqual(answers, Array(SESSIONS).fill(2 + ROUNDS))
  t.is(stats.fenceTimeouts, 0)
  // A busy machine may cause further ones.
  t.true(stats.stalls >= 1)
  const last = await Promise.all(clients.map(client => increment(b, client)))
  t.deepEqual(last, Array(SESSIONS).fill(3 + ROUNDS))
}

testWith('SIGSTOP')('a member that was stopped for a moment serves requests with the writes it missed', async t => {
  const nodes = await start(t, {})
  await stopAndGoOn(t, nodes, () => delay(STALL_MS))
  t.false(nodes.gone())
})

testWith('SIGSTOP')('a stopped member that the others removed joins again before it serves requests', async t => {
  const nodes = await start(t, { frequency: 100, dropTime: 500, suspicionMs: 200, hungGraceMs: 1_000 })
  await stopAndGoOn(t, nodes, async () => {
    await until(nodes.gone)
    await delay(STALL_MS / 2)
  })
})

testWith('SIGSTOP')('after its machine was suspended, a member serves requests with the writes it missed', async t => {
  const nodes = await start(t, {}, 'suspend')
  await stopAndGoOn(t, nodes, () => delay(STALL_MS))
  t.false(nodes.gone())
})
