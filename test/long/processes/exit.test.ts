import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { until } from '../../helpers/loopback-cluster.js'
import { runScript } from '../../helpers/run-script.js'

const secret = crypto.randomUUID()
const receiver = { address: '127.0.0.1', port: 0 }
const heard: unknown[] = []
let server: Cluster

test.before(async () => {
  server = await createCluster({ secret, receiver, membership: { service: 'static' } })
  server.pubsub('cache').subscribe('rights', value => heard.push(value))
  server.channel.on('message', () => {}).rpc('work', () => 1)
  await Promise.all([server.map('flags').ready, server.counters('hits').ready])
})
test.after.always(() => server.leave())

/** Runs a command that ends with `process.exit`, and returns its warning about that. Its logger must not get it. */
async function warningOf(work: string): Promise<string | undefined> {
  const membership = { service: 'static', members: [`127.0.0.1:${server.channel.local.port}`] }
  const script = `import { sharedCluster } from 'tribeline'
    const logger = { info() {}, warn() {}, error() {} }
    const cluster = sharedCluster({ ...${JSON.stringify({ secret, receiver, membership })}, logger })
    ${work}
    process.exit(0)`
  const { stderr } = await runScript(script, { TRIBELINE_MODE: 'client' })
  return /\[TRIBELINE_EXIT\] Warning: This process exits (.*)\. Before process.exit\(\), await cluster.leave/.exec(
    stderr,
  )?.[1]
}

const JOINED =
  "const one = await cluster(), flags = one.map('flags'), hits = one.counters('hits')\nawait Promise.all([flags.ready, hits.ready])\n"
const LOSSES: Record<string, [work: string, warning: RegExp]> = {
  'while it joins': ['cluster()\nawait new Promise(setImmediate)', /^before it has joined/],
  'with a message from before the join': ["cluster.pubsub('cache').publish('rights', 1)", /sent its messages/],
  'with a Socket.IO event from before the join': [
    `const [{ Server }, { createAdapter }] = await Promise.all([import('socket.io'), import('tribeline/socket.io')])
    new Server({ adapter: createAdapter(cluster) }).emit('news')`,
    /Socket.IO events/,
  ],
  'with a published message': [`${JOINED}one.pubsub('cache').publish('rights', 1)`, /^with messages/],
  'with a sent message': [`${JOINED}one.channel.send(1)`, /^with messages/],
  'with a write to a map': [`${JOINED}flags.set('a', 1)`, /^with writes/],
  'with a hit': [`${JOINED}hits.add('a', 1, { windowMs: 1_000 })`, /^with writes/],
  'with a logout': [`${JOINED}one.users.endAll('ann')`, /^with writes/],
}
for (const [title, [work, warning]] of Object.entries(LOSSES))
  test(`a client that exits ${title} says so`, async t => t.regex((await warningOf(work)) ?? '', warning))

test('a client that has awaited its work exits without a warning', async t => {
  const work = `${JOINED}one.pubsub('cache')
    await flags.setAcked('b', 1, { timeoutMs: 30_000 })
    await hits.add('b', 1, { windowMs: 1_000, exact: true })
    await one.users.endAll('bob', { ackTimeoutMs: 30_000 })
    await one.channel.send(1, { ack: 'applied', timeoutMs: 30_000 })
    await one.channel.rpc('work').callOwner('key', 1, { timeoutMs: 30_000 })`
  t.is(await warningOf(work), undefined)
})

test('a command that publishes before its join and awaits leave delivers its message', async t => {
  t.is(await warningOf("cluster.pubsub('cache').publish('rights', 'ann')\nawait cluster.leave()"), undefined)
  await until(() => heard.includes('ann'))
})
