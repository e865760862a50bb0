import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { freePort } from '../../../examples/demo/free-port.js'
import { createNodeRuntime } from '../../../lib/base/runtime/node-runtime.js'
import type { Network, Runtime } from '../../../lib/base/runtime/runtime.js'
import { encodeFrame } from '../../../lib/channel/wire/codec.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { encodeMember } from '../../../lib/integrations/tomcat/tribes/member-package.js'
import { multicastPort } from '../../helpers/loopback-cluster.js'
import { plainClock } from '../../helpers/plain-runtime.js'
import { command, dialledIn, runHere, secretFile } from '../../integration/cli-helpers.js'

const SECRET = 'a secret that only this test knows'

interface Verdict {
  readonly code: number
  readonly firstLine: string
  readonly causes: readonly string[]
}

/** Starts a server without multicast, unless the options say otherwise. */
async function member(t: ExecutionContext, name: string, options: ClusterOptions): Promise<Cluster> {
  const cluster = await createCluster({
    name,
    ...options,
    membership: { service: 'static', ...options.membership },
    receiver: { address: '127.0.0.1', port: 0, ...options.receiver },
  })
  t.teardown(() => cluster.leave())
  return cluster
}

/** The doctor's verdict for a server with these options, which listens on any port unless they say otherwise. */
async function verdictOf(args: readonly string[], network: Partial<Network> = {}): Promise<Verdict> {
  const real = createNodeRuntime()
  const runtime: Runtime = { ...real, network: Object.assign(Object.create(real.network) as Network, network) }
  const place = args.includes('--port') ? [] : ['--port', '0']
  const all = ['doctor', '--json', '--address', '127.0.0.1', ...place, ...args]
  const { code, terminal } = await runHere(all, runtime)
  const { summary, findings } = JSON.parse(terminal.printed.join('')) as {
    readonly summary: string
    readonly findings: readonly { readonly cause: string }[]
  }
  return { code, firstLine: summary, causes: findings.map(({ cause }) => cause) }
}

const groupName = (): string => `test-${randomBytes(6).toString('hex')}`
const at = ({ channel: { local } }: Cluster): string => `${local.host}:${local.port}`

async function listen(t: ExecutionContext, server: Server): Promise<string> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

test.serial('all is well: the doctor names the server that a new one would find', async t => {
  const group = groupName()
  const web = await member(t, 'web1', { group, secret: SECRET })
  const args = ['doctor', '--group', group, '--address', '127.0.0.1', '--port', '0', '--member', at(web)]
  const doctor = command(t, args, { CLUSTER_SECRET: SECRET })
  t.is(await doctor.ended, 0)
  t.regex(doctor.output(), /^All is well: a member of the group "test-\w+" with these options finds web1\.\n/)
  t.is(doctor.errors(), '')
})

test.serial('the doctor knows the port of a Tomcat by its heartbeats, and does not connect to it', async t => {
  const port = Number(
    (
      await listen(
        t,
        createServer(() => t.fail('The doctor has connected')),
      )
    ).split(':')[1],
  )
  const heartbeat = encodeMember({
    host: '127.0.0.1',
    port,
    aliveMs: 1,
    uniqueId: '0'.repeat(32),
    domain: '',
    payload: '',
    isLeaving: false,
  })
  const verdict = await verdictOf(['--port', String(port)], {
    async bindDatagram(_options, { message }) {
      const from = { host: '127.0.0.1', port: 1 }
      message(heartbeat, from)
      return { send: bytes => message(bytes, from), close() {} }
    },
  })
  t.regex(verdict.firstLine, /is taken by a program that is a Tomcat/)
})

test.serial('with --tomcat, the doctor says why a server has no Tomcat', async t => {
  const group = groupName()
  const home = tomcatHome({ context: '', membership: { port: multicastPort() }, receiver: { port: 0 } })
  const web = await member(t, 'web1', { group, sessions: { home } })
  const verdict = await verdictOf(['--tomcat', '--group', group, '--member', at(web)])
  t.deepEqual([verdict.code, verdict.causes], [1, ['tomcat']])
  t.regex(verdict.firstLine, /^web1: No Tomcat is found/)
})

for (const secret of [undefined, SECRET]) {
  test.serial(
    `the doctor finds no problem in a group that uses multicast ${secret ? 'with' : 'without'} a secret`,
    async t => {
      const group = groupName()
      const port = multicastPort()
      const options: ClusterOptions = {
        group,
        ...(secret && { secret }),
        membership: { service: 'multicast', bind: '127.0.0.1', port },
      }
      const [web1] = await Promise.all([member(t, 'web1', options), member(t, 'web2', options)])
      const multicast = ['--interface', '127.0.0.1', '--multicast', `228.0.0.4:${port}`]
      const keys = secret === undefined ? [] : ['--secret-file', secretFile(t, secret)]
      const verdict = await verdictOf([
        '--group',
        group,
        ...keys,
        ...multicast,
        '--port',
        String(web1.channel.local.port),
      ])
      t.deepEqual([verdict.code, verdict.causes], [0, []])
      t.regex(verdict.firstLine, /^All is well: .* finds web2\.$/)
    },
  )
}

test.serial('the doctor names receiver.port if the system has reserved the port', async t => {
  const listen = () => Promise.reject(Object.assign(new Error('listen EACCES'), { code: 'EACCES' }))
  t.regex((await verdictOf(['--member', '127.0.0.1:1'], { listen })).firstLine, /EACCES.*change receiver\.port/)
})

test.serial('the doctor reports an interface without multicast', async t => {
  const port = multicastPort()
  const multicast = ['--interface', '127.0.0.1', '--multicast', `228.0.0.4:${port}`]
  const { network } = createNodeRuntime()
  // As a cloud does: datagrams to the group are accepted, and go nowhere.
  const bindDatagram: Network['bindDatagram'] = async (options, handlers) => ({
    ...(await network.bindDatagram(options, handlers)),
    send() {},
  })
  const nowhere = await verdictOf(multicast, { bindDatagram })
  t.deepEqual([nowhere.code, nowhere.causes], [1, ['multicast']])
  t.regex(
    nowhere.firstLine,
    /^There is no multicast on 228\.0\.0\.4:\d+ on interface 127\.0\.0\.1: .*service: 'static'/,
  )
  const refused = await verdictOf(multicast, {
    bindDatagram: async (_options, handlers) => ({
      send: () => handlers.sendFailed?.(new Error('send EHOSTUNREACH')),
      close() {},
    }),
  })
  t.regex(refused.firstLine, /^There is no multicast on .*: send EHOSTUNREACH.*Local Network.*service: 'static'/)

  const group = groupName()
  const web = await member(t, 'web1', { group })
  const deaf = await verdictOf(['--group', group, ...multicast, '--member', at(web)])
  t.deepEqual(deaf.causes, ['multicast'])
  t.regex(deaf.firstLine, /^web1 can be reached, but no heartbeat from there arrives by multicast/)
})

test.serial('the doctor reports a listed server of another group', async t => {
  const web = await member(t, 'web1', { group: groupName() })
  const verdict = await verdictOf(['--group', 'shop', '--member', at(web)])
  t.deepEqual([verdict.code, verdict.causes], [1, ['group']])
  t.is(
    verdict.firstLine,
    `The member at ${at(web)} belongs to another group than "shop". Give all members the same group, or correct the address.`,
  )
})

test.serial('the doctor reports a server of another group that it hears by multicast', async t => {
  const port = multicastPort()
  const group = groupName()
  await member(t, 'web1', { group, membership: { service: 'multicast', bind: '127.0.0.1', port } })
  const verdict = await verdictOf(['--interface', '127.0.0.1', '--multicast', `228.0.0.4:${port}`])
  t.deepEqual(verdict.causes, ['group'])
  t.regex(
    verdict.firstLine,
    new RegExp(
      `^web1 at 127.0.0.1:\\d+ belongs to the group "${group}"\\. If it should be in this group, give all members`,
    ),
  )
})

test.serial('the doctor reports a wrong secret, a missing one, and one that the servers do not use', async t => {
  const group = groupName()
  const [secured, plain] = await Promise.all([
    member(t, 'web1', { group, secret: SECRET }),
    member(t, 'web2', { group }),
  ])
  const other = secretFile(t, 'another secret, which is as long')
  const verdicts = await Promise.all([
    verdictOf(['--group', group, '--secret-file', other, '--member', at(secured)]),
    verdictOf(['--group', group, '--member', at(secured)]),
    verdictOf(['--group', group, '--secret-file', other, '--member', at(plain)]),
  ])
  for (const { causes } of verdicts) t.deepEqual(causes, ['secret'])
  const [wrong, missing, needless] = verdicts.map(({ firstLine }) => firstLine)
  t.regex(
    wrong ?? '',
    /^[\d.:]+ has another secret or group, or is not a member.* all members have the same secret and the same group/,
  )
  t.regex(
    missing ?? '',
    /^[\d.:]+ closes the connection without a response\. .* needs no secret or tls, because this command has none/,
  )
  t.regex(
    needless ?? '',
    /^[\d.:]+ closes the connection without a response\. .* has the same secret and tls as this command/,
  )
})

test.serial('the doctor reports that the server on its own host has another group or secret', async t => {
  const group = groupName()
  const web = await member(t, 'web1', { group, secret: SECRET })
  const own = ['--port', String(web.channel.local.port), '--member', at(web)]
  const other = secretFile(t, 'another secret, which is as long')
  const secret = await verdictOf(['--group', group, '--secret-file', other, ...own])
  t.is(secret.causes[0], 'secret')
  t.regex(
    secret.firstLine,
    /^[\d.:]+ has another secret or group, .* another application has this port, set receiver\.port/,
  )
  const missing = await verdictOf(['--group', group, ...own])
  t.regex(missing.firstLine, /^[\d.:]+ closes the connection without a response\. .* because this command has none/)
  const plain = await member(t, 'web2', { group })
  const port = String(plain.channel.local.port)
  const verdict = await verdictOf(['--group', 'shop', '--port', port, '--member', at(plain)])
  t.is(verdict.causes[0], 'group')
  t.regex(verdict.firstLine, /^The member at [\d.:]+ belongs to another group than "shop"\. .* set receiver\.port/)
})

test.serial('the doctor reports a port that another program has taken', async t => {
  const group = groupName()
  const web = await member(t, 'web1', { group })
  const taken = await listen(
    t,
    createServer(socket => socket.end('220 mail.example\r\n')),
  )
  const verdict = await verdictOf(['--group', group, '--member', at(web), '--port', taken.split(':')[1] ?? ''])
  t.deepEqual(verdict.causes, ['port-taken'])
  t.regex(
    verdict.firstLine,
    /^Port \d+ of this host is taken by another program, .*\. End that program, or set receiver\.port/,
  )
})

test.serial('the doctor does not take a member on its own port for another program', async t => {
  const group = groupName()
  const web = await member(t, 'web1', { group })
  const secret = ['--secret-file', secretFile(t, SECRET)]
  const verdict = await verdictOf([
    '--group',
    group,
    ...secret,
    '--member',
    at(web),
    '--port',
    String(web.channel.local.port),
  ])
  t.is(verdict.causes[0], 'port-taken')
  t.regex(
    verdict.firstLine,
    /^Port \d+ of this host is taken\. [\d.:]+ closes the connection .* the same secret and tls/,
  )
})

test.serial('the doctor reports a port that refuses connections, as behind a firewall', async t => {
  const server = createServer()
  const closed = await listen(t, server)
  server.close()
  await once(server, 'close')
  const verdict = await verdictOf(['--member', closed])
  t.deepEqual(verdict.causes, ['refused'])
  t.is(
    verdict.firstLine,
    `${closed} refuses connections. Check that a member runs there, that the address is right, ` +
      'and that the firewall passes this TCP port. ' +
      'If the application runs there, it may have the mode standalone or client (TRIBELINE_MODE or the option mode), ' +
      'or it may listen on another address of its host: restart it, or set receiver.address.',
  )
})

test.serial('the doctor reports a server that announces loopback while the others are on another host', async t => {
  const group = groupName()
  // An address for documentation.
  const web = await member(t, 'web1', {
    group,
    receiver: { port: await freePort(), announce: '198.51.100.7' },
  })
  const address = `127.0.0.1:${web.channel.local.port}`
  const { hosts, connect } = dialledIn(createNodeRuntime().network)
  const verdict = await verdictOf(['--group', group, '--member', address], { connect })
  t.deepEqual(verdict.causes, ['loopback'])
  t.deepEqual([...hosts], ['127.0.0.1'], 'the doctor sees that no answer from there could help')
  t.regex(
    verdict.firstLine,
    /^This member is announced at 127\.0\.0\.1, which only .*\(198\.51\.100\.7:\d+\)\. Set receiver\.address/,
  )
})

test.serial('the doctor reports a DNS name that does not resolve', async t => {
  const lookup = (): Promise<never> => Promise.reject(Object.assign(new Error('not found'), { code: 'ENOTFOUND' }))
  const verdict = await verdictOf(['--dns', 'shop.example:4000'], { lookup })
  t.deepEqual(verdict.causes, ['dns'])
  t.regex(verdict.firstLine, /^The name shop\.example:4000 leads nowhere \(ENOTFOUND\)\. Correct the name/)
})

test.serial('the doctor reports a DNS name that lists only the server itself, whether that runs or not', async t => {
  const group = groupName()
  const lookup = async (): Promise<string[]> => ['127.0.0.1']
  const { port } = (await member(t, 'web1', { group })).channel.local
  for (const own of [port, await freePort()]) {
    const verdict = await verdictOf(['--group', group, '--port', String(own), '--dns', `shop.example:${own}`], {
      lookup,
    })
    t.deepEqual(verdict.causes, ['dns-self'])
    t.regex(verdict.firstLine, /^shop\.example:\d+ leads only to this member itself \(127\.0\.0\.1:\d+\)\. Let it lead/)
  }
})

test.serial('the doctor reports clocks that differ by more than 10 s', async t => {
  const group = groupName()
  const runtime = createNodeRuntime()
  const { clock } = runtime
  const late = plainClock({
    wall: () => clock.wall() - 60_000,
    monotonic: () => clock.monotonic(),
    setTimer: (delayMs, run) => clock.setTimer(delayMs, run),
    soon: run => clock.soon(run),
  })
  const web = await member(t, 'web1', { group, runtime: { ...runtime, clock: late } })
  const verdict = await verdictOf(['--group', group, '--member', at(web)])
  t.deepEqual(verdict.causes, ['clock'])
  t.regex(
    verdict.firstLine,
    /^The clock of web1 \([\d.:]+\) is 60 s behind the clock of this host; .*\. Set both clocks by NTP/,
  )
})

test.serial('the doctor reports a server with another version of the protocol', async t => {
  const refused = encodeFrame({ kind: 'refused', reason: 'protocol', detail: 'speaking 7 to 8' })
  const future = await listen(
    t,
    createServer(socket => socket.once('data', () => socket.end(refused))),
  )
  const verdict = await verdictOf(['--member', future])
  t.deepEqual(verdict.causes, ['version'])
  t.regex(
    verdict.firstLine,
    /another version of the protocol \(speaking 7 to 8; here 4 to 4\)\. Install the same release/,
  )
})

test.serial('the doctor reports two reachable servers that do not know each other', async t => {
  const group = groupName()
  const [web1, web2] = await Promise.all([member(t, 'web1', { group }), member(t, 'web2', { group })])
  const verdict = await verdictOf(['--group', group, '--port', String(web1.channel.local.port), '--member', at(web2)])
  t.deepEqual(verdict.causes, ['apart'])
  t.regex(verdict.firstLine, /^web1 \(port \d+\) and web2 can be reached, but do not know each other/)
})

test.serial('the doctor reports that no other server is running', async t => {
  const port = multicastPort()
  const verdict = await verdictOf(['--interface', '127.0.0.1', '--multicast', `228.0.0.4:${port}`])
  t.deepEqual(verdict.causes, ['nobody'])
  t.regex(verdict.firstLine, /^No member was found by multicast .*try again with --member HOST:PORT\.$/)
})
