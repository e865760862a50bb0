import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import test, { type ExecutionContext } from 'ava'
import { freePort } from '../../../examples/demo/free-port.js'
import { AdminService, type ClusterReport, type SessionList } from '../../../lib/admin/index.js'
import type { Network } from '../../../lib/base/runtime/runtime.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { fasterRuntime } from '../../helpers/faster-runtime.js'
import { until } from '../../helpers/loopback-cluster.js'
import { type CommandProcess, command, dialledIn, runHere } from '../../integration/cli-helpers.js'

const SECRET = 'a secret that only this test knows'

/** A group of servers, and a way to start commands that look after it. */
class Group {
  readonly #t: ExecutionContext
  readonly #options: ClusterOptions
  readonly #servers: Cluster[] = []

  constructor(t: ExecutionContext, options: ClusterOptions = { secret: SECRET }) {
    this.#t = t
    this.#options = { group: `test-${randomBytes(6).toString('hex')}`, ...options }
  }

  async start(name: string, options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await createCluster({
      ...this.#options,
      name,
      membership: { service: 'static', members: this.#addresses() },
      receiver: { address: '127.0.0.1', port: 0 },
      ...options,
    })
    this.#t.teardown(() => cluster.leave())
    AdminService.of(cluster)
    this.#servers.push(cluster)
    return cluster
  }

  run(name: string, ...args: string[]): CommandProcess {
    const place = ['--group', this.#options.group ?? '', '--address', '127.0.0.1', '--port', '0']
    const members = this.#addresses().flatMap(address => ['--member', address])
    const { secret } = this.#options
    return command(
      this.#t,
      [name, ...place, ...members, ...args],
      secret === undefined ? {} : { CLUSTER_SECRET: String(secret) },
    )
  }

  #addresses(): string[] {
    return this.#servers.map(({ channel }) => `127.0.0.1:${channel.local.port}`)
  }
}

async function login(cluster: Cluster, user: string, cart: string): Promise<void> {
  const { id } = cluster.sessions.create({ attributes: [['cart', cart]] })
  const session = cluster.sessions.find(id)
  if (session !== undefined) await cluster.users.login(session, user)
}

test.serial('status reports listed servers with a wrong secret or group', async t => {
  const group = new Group(t)
  await group.start('old')
  const wrong = [await group.start('new1', { secret: `not ${SECRET}` }), await group.start('new2', { group: 'typo' })]
  const status = group.run('status')
  t.is(await status.ended, 1)
  for (const { channel } of wrong)
    t.regex(status.output(), new RegExp(`:${channel.local.port} is listed, but the handshake fails`))
})

test.serial('status names the listed peers that a server has never met', async t => {
  const group = new Group(t)
  const members = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
  const web1 = await group.start('web1', { membership: { service: 'static', members } })
  await until(() => members.every(address => web1.channel.group.unmetPeers?.includes(address)))
  // The first command must not count as a peer for the second.
  for (let n = 0; n < 2; n++) {
    const status = group.run('status')
    t.is(await status.ended, 1)
    for (const address of members)
      t.regex(status.output(), new RegExp(`web1 has never met its listed peers: .*${address} refuses connections`))
  }
})

test.serial('status shows each server, and says whether all is well', async t => {
  const group = new Group(t)
  const web1 = await group.start('web1')
  await group.start('web2')
  await login(web1, 'ann', 'tea')
  const table = group.run('status')
  // On a busy machine, the servers are rightly said to be overloaded.
  const isWell = (await table.ended) === 0
  t.regex(table.output(), isWell ? /^All is well: 2 members, 1 session, / : /^Problems: 2 members, .*\n {2}\w/)
  t.regex(table.output(), /^web1 +127\.0\.0\.1:\d+ +ready +1 /m)
  t.regex(table.output(), /^web2 +127\.0\.0\.1:\d+ +ready +1 /m)
  const json = group.run('status', '--json')
  const code = await json.ended
  const report = JSON.parse(json.output()) as ClusterReport
  t.is(code, report.problems.length === 0 ? 0 : 1)
  t.deepEqual(
    report.members.map(({ name, status }) => [name, status?.sessions]),
    [
      ['web1', 1],
      ['web2', 1],
    ],
  )
})

test.serial('status --watch repeats itself until it is interrupted', async t => {
  const group = new Group(t)
  await group.start('web1')
  const watch = group.run('status', '--watch', '--json')
  await until(() => watch.output().split('\n').length > 2, 30_000)
  watch.signal('SIGINT')
  t.is(await watch.ended, 0)
  for (const line of watch.output().trim().split('\n')) t.is((JSON.parse(line) as ClusterReport).members.length, 1)
})

test.serial('sessions finds those of a user, or by the beginning of an id, and shows no whole id', async t => {
  const group = new Group(t)
  const web1 = await group.start('web1')
  await login(web1, 'ann', '\u001b[2Jtea')
  // One random id in 64 begins with a hyphen, and then looks like an option.
  const ofBob = web1.sessions.create({ id: '-Qm3xT7pLw2Zk9RvHs4Yd8NcFj6Ge1Ua' })
  await web1.users.login(ofBob, 'bob', { keepId: true })
  const ids = [...web1.sessions].map(({ id }) => id)

  const ofAnn = group.run('sessions', '--user', 'ann', '--attributes')
  t.is(await ofAnn.ended, 0)
  t.regex(ofAnn.output(), /^\S+ +ann +\d+ s +web1 +cart=/m)
  t.false(ofAnn.output().includes('bob') || ofAnn.output().includes('\u001b'))
  const byId = group.run('sessions', '--json', `${ofBob.id.slice(0, 8)}…`)
  t.is(await byId.ended, 0)
  t.is((JSON.parse(byId.output()) as SessionList).sessions[0]?.principal, 'bob')
  for (const id of ids) t.false((ofAnn.output() + byId.output()).includes(id))
  t.is(await group.run('sessions', '--user', 'eve').ended, 1)
})

test.serial('logout ends all sessions of one user', async t => {
  const group = new Group(t)
  const web1 = await group.start('web1')
  for (const user of ['ann', 'ann', 'bob']) await login(web1, user, 'tea')
  const logout = group.run('logout', 'ann')
  t.is(await logout.ended, 0)
  t.is(logout.output(), 'ann is logged out of 2 sessions\n')
  t.is(logout.errors(), '')
  t.deepEqual([web1.users.count('ann'), web1.users.count('bob')], [0, 1])
})

for (const manager of ['delta', 'backup'] as const) {
  test.serial(
    `${manager}: logout --session ends one session, and fails if the id does not name exactly one`,
    async t => {
      const group = new Group(t, { secret: SECRET, sessions: { manager } })
      const { sessions, users } = await group.start('web1')
      const web2 = await group.start('web2')
      const ids = ['--Stolen-0123456789', 'other-0123456789a', 'other-0123456789b']
      for (const id of ids) await users.login(sessions.create({ id }), 'ann', { keepId: true })
      const logOut = async (...args: string[]): Promise<string> => {
        const logout = group.run('logout', ...args)
        return `${await logout.ended} ${logout.output()}${logout.errors()}`
      }
      t.regex(await logOut(ids[0]!), /^0 .* had no session.*logout --session ID/s)
      t.regex(await logOut('--session', '--St…'), /^2 .*needs ID/)
      t.regex(await logOut('--session', 'other-01…'), /^1 Several sessions/)
      t.is(await logOut('--session', ids[0]!), '0 Ended the session --St… of ann\n')
      t.regex(await logOut('--session', ids[0]!), /^1 No session was found/)
      const left = await web2.users.listSessions('ann')
      t.deepEqual(left.sessions.map(({ id }) => id).sort(), ids.slice(1))
    },
  )
}

test.serial('logout fails if there are sessions, and none has a principal', async t => {
  const group = new Group(t)
  const web1 = await group.start('web1')
  const logOut = async (code: number): Promise<string> => {
    const logout = group.run('logout', 'ann')
    t.is(await logout.ended, code)
    t.is(logout.output(), 'ann had no session\n')
    return logout.errors()
  }
  t.is(await logOut(0), '')
  web1.sessions.create({ attributes: [['user', 'ann']] })
  t.regex(await logOut(1), /because no session has a principal.*`login`.*`principalOf`/s)
  await login(web1, 'bob', 'tea')
  t.regex(await logOut(0), /^The application may know the user by an id.*`tribeline sessions`/)
})

test.serial('drain lists the ids of servers with the same name', async t => {
  const group = new Group(t)
  const twins = [await group.start('web'), await group.start('web')]
  const drain = group.run('drain', 'web')
  t.is(await drain.ended, 2)
  for (const { channel } of twins) t.true(drain.errors().includes(channel.local.id))
})

test.serial('the command drain shuts a server down, and the process of a session server exits', async t => {
  const group = new Group(t, { secret: SECRET, sessions: { manager: 'backup' } })
  const web1 = await group.start('web1')
  await group.start('web2')
  const wrong = group.run('drain', 'web9')
  t.is(await wrong.ended, 2)
  t.regex(wrong.errors(), /^NAME must be one member of the group \(web1, web2\); got "web9"/)
  const drain = group.run('drain', 'web2', '--grace', '0')
  t.is(await drain.ended, 0)
  t.regex(drain.output(), /^web2 has left$/m)
  await until(() => web1.members.length === 0)

  const server = group.run('server', '--name', 's1')
  await server.said(/^Ready: s1 /m)
  t.is(await group.run('drain', 's1').ended, 0)
  t.is(await server.ended, 0)
})

test.serial(
  'after one of two servers is killed, the commands say so, and the other is drained only by force',
  async t => {
    const group = new Group(t)
    const web1 = await group.start('web1')
    const web2 = await group.start('web2')
    await login(web1, 'ann', 'tea')
    web2.channel.destroy()
    await until(() => web1.members.length === 0)
    const status = group.run('status')
    t.is(await status.ended, 1)
    t.regex(status.output(), /web2 is missing/)
    const sessions = group.run('sessions')
    await sessions.ended
    t.regex(sessions.errors(), /^The list may be incomplete: web2 is missing$/m)
    t.notRegex(sessions.errors(), /--limit/)
    const drain = group.run('drain', 'web1', '--grace', '0')
    t.deepEqual([await drain.ended, web1.state], [1, 'ready'])
    t.regex(drain.errors(), /web1 would lose one session.*--force/)
    t.is(await group.run('drain', 'web1', '--grace', '0', '--force').ended, 0)
  },
)

for (const ack of ['applied', 'received'] as const) {
  test.serial(`a command copies no sessions, and a write is never ${ack} there`, async t => {
    const group = new Group(t)
    const web1 = await group.start('web1', { sessions: { ack } })
    const watch = group.run('status', '--watch', '--json')
    await until(() => watch.output().includes('\n'), 30_000)
    t.is(web1.members.length, 1)
    const write = async (copies: number | 'all'): Promise<string | undefined> => {
      const session = web1.sessions.find(web1.sessions.create().id)
      session?.set('cart', 'tea')
      return session && (await web1.sessions.commit(session, { copies }))?.outcome
    }
    t.deepEqual([await write(1), await write('all')], ['short', 'short'])
    await group.start('web2')
    t.deepEqual([await write(1), await write('all'), await write(2)], ['met', 'met', 'short'])
    t.is((JSON.parse(watch.output().split('\n')[0] ?? '') as ClusterReport).members.length, 1)
    watch.signal('SIGTERM')
    t.is(await watch.ended, 0)
  })
}

test.serial('a session server joins while a command runs', async t => {
  const group = new Group(t, { secret: SECRET, sessions: { manager: 'backup' } })
  await group.start('web1')
  const watch = group.run('status', '--watch', '--json')
  await until(() => watch.output().includes('\n'), 30_000)
  const server = group.run('server', '--name', 's1')
  await server.said(/^Ready: s1 /m)
  t.pass()
})

test.serial('without a secret, a command finds the servers of this host; without any server, it says so', async t => {
  const group = new Group(t, {})
  await group.start('web1')
  const status = group.run('status')
  await status.said(/^web1 +127/m)
  const nobody = command(t, [
    'status',
    '--group',
    'x',
    '--address',
    '127.0.0.1',
    '--port',
    '0',
    '--member',
    '127.0.0.1:1',
  ])
  t.is(await nobody.ended, 3)
  t.regex(
    nobody.errors(),
    /^No member of the group x was found on this host\. Without --secret-file, .* in CLUSTER_SECRET/m,
  )
})

test.serial(
  'without a secret, a command connects to no other host, also if a server of this host names one',
  async t => {
    // An address for documentation.
    const receiver = { address: '127.0.0.1', port: await freePort(), announce: '198.51.100.7' }
    const web1 = await createCluster({ name: 'web1', membership: { service: 'static' }, receiver })
    t.teardown(() => web1.leave())
    const runtime = fasterRuntime(5)
    const { hosts, connect } = dialledIn(runtime.network)
    const network: Network = Object.assign(Object.create(runtime.network) as Network, { connect })
    const args = ['status', '--port', '0', '--member', `127.0.0.1:${web1.channel.local.port}`]
    const { code } = await runHere(args, { ...runtime, network })
    t.is(code, 3)
    t.deepEqual([...hosts], ['127.0.0.1'])
  },
)

test.serial('admin serves the page to browsers that ask for this host, at an address that nobody guesses', async t => {
  const group = new Group(t)
  await group.start('web1')
  const admin = group.run('admin', '--read-only')
  const [address = ''] = await admin.said(/^http:\/\/127\.0\.0\.1:\d+\/[\w-]{24}\/$/m)
  const page = await fetch(address)
  t.is(page.status, 200)
  t.regex(await page.text(), /<html/)
  const report = (await (await fetch(`${address}api/report`)).json()) as ClusterReport
  t.deepEqual(
    report.members.map(({ name }) => name),
    ['web1'],
  )
  const logout = await fetch(`${address}api/end-user`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"principal":"ann"}',
  })
  t.is(logout.status, 403)
  for (const query of ['attributes=true', 'idPrefix=123456789'])
    t.is((await fetch(`${address}api/sessions?${query}`)).status, 403)
  t.not((await fetch(new URL('/', address))).status, 200)
  t.is(await statusFor(address, 'evil.example'), 421)
  admin.signal('SIGINT')
  t.is(await admin.ended, 0)
})

/** `fetch` sets the header `Host` itself. */
async function statusFor(address: string, host: string): Promise<number | undefined> {
  const [response] = (await once(get(address, { headers: { host } }), 'response')) as [IncomingMessage]
  response.resume()
  return response.statusCode
}

test.serial('with the right secret and a wrong group, commands name both causes', async t => {
  const group = new Group(t)
  await group.start('web1', { group: 'another' })
  const [status, doctor] = [group.run('status'), group.run('doctor')]
  t.is(await status.ended, 3)
  t.regex(status.errors(), /which has another secret or group/)
  t.regex(status.errors(), /--group and the secret must be those of the members/)
  await doctor.ended
  t.regex(doctor.output(), /has another secret or group/)
})
