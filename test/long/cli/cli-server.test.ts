import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { freePorts } from '../../../examples/demo/free-port.js'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { until } from '../../helpers/loopback-cluster.js'
import { type CommandProcess, command, secretFile } from '../../integration/cli-helpers.js'

const SECRET = 'a secret that only this test knows'
const SESSIONS = 40

/** Starts a session server, and resolves when it is ready. */
async function start(
  t: ExecutionContext,
  name: string,
  port: number,
  member: number,
  args: readonly string[],
): Promise<CommandProcess> {
  const place = ['--name', name, '--location', name, '--address', '127.0.0.1', '--port', String(port)]
  const server = command(t, ['server', ...place, '--member', `127.0.0.1:${member}`, ...args])
  await server.said(new RegExp(`^Ready: ${name} at 127.0.0.1:${port}`, 'm'))
  return server
}

async function web(t: ExecutionContext, name: string, members: readonly number[]): Promise<Cluster> {
  const cluster = await createCluster({
    name,
    secret: SECRET,
    membership: { service: 'static', members: members.map(port => `127.0.0.1:${port}`) },
    receiver: { address: '127.0.0.1', port: 0 },
    sessions: { manager: 'backup', weight: 0 },
  })
  t.teardown(() => cluster.leave())
  return cluster
}

/** Brings sessions here. A busy server may need a second try, as a client's next request would be. */
async function load(cluster: Cluster, ids: readonly string[]): Promise<void> {
  const isHere = async (id: string): Promise<boolean> => {
    await cluster.sessions.load?.(id)?.catch(() => {})
    return cluster.sessions.find(id) !== undefined
  }
  for (const id of ids) await until(() => isHere(id))
}

test('with --disk, sessions outlive the end of all session servers', async t => {
  const port = await freePorts(2)
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const args = ['--secret-file', secretFile(t, SECRET)]
  const both = (): Promise<CommandProcess[]> =>
    Promise.all([
      start(t, 's1', port, port + 1, [...args, '--disk', path.join(folder, 's1'), '--memory', '100']),
      start(t, 's2', port + 1, port, [...args, '--disk', path.join(folder, 's2'), '--drain-timeout', '1']),
    ])
  const servers = await both()
  const reader = await web(t, 'web1', [port, port + 1])
  const ids = Array.from({ length: SESSIONS }, (_, n) => reader.sessions.create({ attributes: [['n', n]] }).id)
  await load(reader, ids)
  await reader.leave()
  // The default of `syncMs` is 100.
  await delay(500)
  for (const server of servers) server.signal('SIGKILL')
  await Promise.all(servers.map(server => server.ended))
  const [first, last] = await both()
  const next = await web(t, 'web2', [port, port + 1])
  await load(next, ids)
  t.deepEqual(
    ids.map(id => next.sessions.find(id)?.get('n')),
    ids.map((_, n) => n),
  )
  await next.leave()
  first!.signal('SIGKILL')
  await last!.said(/^s1 stopped responding and was removed/m)
  last!.signal('SIGTERM')
  t.is(await last!.ended, 0)
  t.regex(last!.output(), /may be only on its disk/)
})

test('session servers hold what web servers write, and one that is stopped gives its sessions to the others', async t => {
  const port = await freePorts(3)
  const args = ['--secret-file', secretFile(t, SECRET)]
  const [first, second] = await Promise.all([
    start(t, 's1', port, port + 1, [...args, '--health-port', String(port + 2)]),
    start(t, 's2', port + 1, port, args),
  ])
  const health = await fetch(`http://127.0.0.1:${port + 2}/ready`)
  t.deepEqual([health.status, await health.json()], [200, { ready: true }])

  const writer = await web(t, 'web1', [port, port + 1])
  await first.said(/^web1 at .* joined$/m)
  t.true(writer.members.every(({ isSessionServer }) => isSessionServer))
  const ids = Array.from({ length: SESSIONS }, (_, n) => writer.sessions.create({ attributes: [['n', n]] }).id)
  for (const id of ids) {
    await load(writer, [id])
    const session = writer.sessions.find(id)
    session?.set('kept', true)
    const receipt = session && (await writer.sessions.commit(session))
    t.is(receipt?.outcome, 'met')
  }
  await writer.leave()
  await first.said(/^web1 left$/m)

  first.signal('SIGTERM')
  t.is(await first.ended, 0)
  t.regex(first.output(), /^Stopping: .*\n(.*\n)*Stopped: nothing is lost/m)
  t.is(first.errors(), '')
  await second.said(/^s1 left$/m)

  const reader = await web(t, 'web2', [port + 1])
  await load(reader, ids)
  t.is(ids.filter(id => reader.sessions.find(id)?.get('kept') === true).length, SESSIONS)
  await reader.leave()
  second.signal('SIGINT')
  t.is(await second.ended, 1)
  t.regex(second.errors(), /\d+ sessions .* lost/)
})
