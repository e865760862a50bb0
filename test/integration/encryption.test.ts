import { Buffer } from 'node:buffer'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { freePort, freePorts } from '../../examples/demo/free-port.js'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Stream } from '../../lib/base/runtime/runtime.js'
import type { AloneReport, Cluster, ClusterOptions } from '../../lib/index.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { loopbackGroup, MULTICAST_PROBLEM, multicastPort, until } from '../helpers/loopback-cluster.js'
import { testWith } from '../helpers/platform.js'

const secret = 'a secret that all members share'
const other = 'another secret, as long as that'
/** The fixtures stay where the sources are. */
const certificates = fileURLToPath(new URL('../../../test/fixtures/certificates/', import.meta.url))

function certificateOf(name: string, ca = 'authority'): NonNullable<ClusterOptions['tls']> {
  return { key: `${certificates}${name}.key`, cert: `${certificates}${name}.crt`, ca: `${certificates}${ca}.crt` }
}

/** The root has two intermediate authorities: one for shops, and one for printers. */
function ofShops(name: string, ...authorities: string[]): ClusterOptions {
  return {
    tls: { ...certificateOf(name), ca: authorities.map(one => readFileSync(`${certificates}${one}.crt`)).join('') },
  }
}

const certified: ClusterOptions = { tls: certificateOf('member') }

function addressOf({ channel }: Cluster): string {
  return `127.0.0.1:${channel.local.port}`
}

function refusedBy({ channel }: Cluster): Readonly<Record<string, number>> {
  return channel.stats()['refused'] as Readonly<Record<string, number>>
}

/** A member of another kind asks `a` by its address, and must stay alone. Returns what each of the two says. */
async function turnedAway(
  t: ExecutionContext,
  ofA: ClusterOptions,
  ofB: ClusterOptions,
): Promise<{ readonly a: readonly string[]; readonly b: string }> {
  const start = loopbackGroup(t)
  // `a` dials too, once it has heard of `b` by multicast. Without multicast it needs the address.
  const port = MULTICAST_PROBLEM ? await freePort() : 0
  const a = await start('a', { membership: { members: port ? [`127.0.0.1:${port}`] : [] }, ...ofA })
  const b = await start('b', { ...ofB, receiver: { port }, membership: { members: [addressOf(a)] } })
  const [{ asked }] = (await once(b, 'alone')) as [{ readonly asked: readonly { readonly answer: string }[] }]
  t.deepEqual([a.members, b.members], [[], []])
  // On a busy machine a handshake can time out as well. Then `b` dials again.
  return {
    a: Object.keys(refusedBy(a)).filter(why => !/^datagram|did not finish its TLS handshake/.test(why)),
    b: asked[0]?.answer ?? '',
  }
}

/** Everything that crosses the network while a session is written on one member and read on the other. */
async function eavesdropped(t: ExecutionContext, options: ClusterOptions): Promise<string> {
  const heard: Buffer[] = []
  const [multicast, port] = [multicastPort(), await freePort()]
  const socket = createSocket({ type: 'udp4', reuseAddr: true }).on('message', bytes => heard.push(bytes))
  socket.bind(multicast)
  await once(socket, 'listening')
  socket.addMembership('228.0.0.4', '127.0.0.1')
  const relay = createServer(outside => {
    const inside = connect(port, '127.0.0.1')
    for (const [from, to] of [
      [outside, inside],
      [inside, outside],
    ] as const) {
      from.on('data', bytes => heard.push(bytes as Buffer)).on('error', () => {})
      from.on('close', () => to.destroy()).pipe(to)
    }
  }).listen(0, '127.0.0.1')
  await once(relay, 'listening')
  t.teardown(() => {
    socket.close()
    relay.close()
  })
  const announce = `127.0.0.1:${(relay.address() as AddressInfo).port}`
  const start = loopbackGroup(t)
  const membership = { port: multicast }
  const a = await start('name-of-a', { ...options, membership, receiver: { port, announce } })
  const b = await start('name-of-b', { ...options, membership })
  await until(() => a.members.length === 1 && b.members.length === 1)
  const session = b.sessions.create({ id: 'the-id-of-a-session' })
  session.set('card', 'the number of a card')
  const receipt = await b.sessions.commit(session, { ack: 'applied', ackTimeoutMs: 10_000 })
  t.like(receipt, { outcome: 'met' })
  t.is(a.sessions.find('the-id-of-a-session')?.get('card'), 'the number of a card')
  await until(() => heard.length > 10)
  return Buffer.concat(heard).toString('latin1')
}

test('with a secret, neither session ids nor attributes nor names can be read on the network', async t => {
  const clear = await eavesdropped(t, {})
  for (const text of ['the-id-of-a-session', 'the number of a card', 'test-', 'name-of-'])
    t.true(clear.includes(text), text)
  const encrypted = await eavesdropped(t, { secret })
  for (const text of ['the-id-of-a-session', 'the number of a card', 'test-', 'name-of-'])
    t.false(encrypted.includes(text), text)
})

testWith('multicast')('with certificates only, datagrams say nothing but the group and where to dial', async t => {
  const encrypted = await eavesdropped(t, certified)
  t.true(encrypted.includes('test-'))
  for (const text of ['the-id-of-a-session', 'the number of a card', 'name-of-'])
    t.false(encrypted.includes(text), text)
})

test('a member with another secret is refused, and both say so', async t => {
  const { a, b } = await turnedAway(t, { secret }, { secret: other })
  t.deepEqual(a, ['has another secret'])
  t.is(b, 'fails the TLS handshake')
})

test('a member without a secret is refused, and both say so', async t => {
  const { a, b } = await turnedAway(t, { secret }, {})
  t.deepEqual(a, ['does not encrypt its connections'])
  t.is(b, 'closes the connection')
})

testWith('multicast')('a member with a secret is not met by one without, and both say so', async t => {
  const { b } = await turnedAway(t, {}, { secret })
  t.regex(b, /^closes the connection/)
  const start = loopbackGroup(t)
  const runtime = fasterRuntime(2)
  const plain = await start('plain', { runtime })
  const alone = once(plain, 'alone') as Promise<[{ readonly heard: readonly string[] }]>
  await start('encrypted', { secret, runtime })
  t.deepEqual((await alone)[0].heard, ['members with a secret at 127.0.0.1'])
})

for (const [what, options, why] of [
  ['an expired certificate', certificateOf('expired'), /^has no certificate that is accepted here .CERT_HAS_EXPIRED/],
  [
    'a certificate of another authority',
    certificateOf('stranger', 'stranger-authority'),
    /^has no certificate that is accepted here/,
  ],
] as const) {
  test(`a member with ${what} is refused`, async t => {
    const { a, b } = await turnedAway(t, certified, { tls: options })
    t.regex(a.join(), why)
    t.regex(b, /^(fails the TLS handshake|closes the connection)/)
  })
}

for (const authorities of [['shops'], ['shops', 'root']]) {
  test(`with ${authorities.join(' and ')} as authority, a certificate of another intermediate one is refused`, async t => {
    const { a } = await turnedAway(t, ofShops('shop', ...authorities), ofShops('printer', 'root'))
    t.regex(a.join(), /^has no certificate that is accepted here/)
  })
}

test('a member that dials nobody says which certificate it refused', async t => {
  const { a } = await turnedAway(
    t,
    { ...certified, membership: { service: 'static' } },
    { tls: certificateOf('expired') },
  )
  t.deepEqual(a, ['has no certificate that is accepted here (CERT_HAS_EXPIRED)'])
})

for (const [what, ofA, ofB] of [
  ['that accepts clear text and one that has no secret', { secret, plain: 'accept' }, {}],
  ['without a secret and one that accepts clear text', {}, { secret, plain: 'accept' }],
  ['without a secret and one with a certificate that accepts clear text', {}, { ...certified, plain: 'accept' }],
  ['that accepts clear text and one that does not', { secret, plain: 'accept' }, { secret }],
  ['with the old secret and one with both', { secret }, { secret: [secret, other] }],
  [
    'with the new secret first and one with the old one first',
    { secret: [other, secret] },
    { secret: [secret, other] },
  ],
  ['whose secret has a line end and one whose secret has none', { secret: `${secret}\n` }, { secret }],
  ['of an intermediate authority and another one', ofShops('shop', 'shops'), ofShops('shop', 'shops', 'root')],
  ['with both secrets and one with the new one', { secret: [other, secret] }, { secret: other }],
] as const) {
  test(`a member ${what} share sessions`, async t => {
    const start = loopbackGroup(t)
    const a = await start('a', ofA)
    const b = await start('b', ofB)
    await until(() => a.members.length === 1 && b.members.length === 1)
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      const session = from.sessions.create()
      session.set('from', from.name)
      const receipt = await from.sessions.commit(session, { ack: 'applied', ackTimeoutMs: 10_000 })
      t.like(receipt, { outcome: 'met' })
      t.is(to.sessions.find(session.id)?.get('from'), from.name)
    }
  })
}

for (const [what, ofA, ofB] of [
  ['only its third secret', { secret }, { secret: [other, `x${other}`, secret] }],
  ['no certificate yet', { secret, plain: 'accept' }, { secret, ...certified, plain: 'accept' }],
  ['no secret yet', {}, { secret, plain: 'accept' }],
] as const) {
  test(`a member starts with the sessions of a peer that has ${what}`, async t => {
    const start = loopbackGroup(t)
    const a = await start('a', { ...ofA, membership: { service: 'static', members: [] } })
    const { id } = a.sessions.create({ attributes: [['n', 1]] })
    const b = await start('b', { ...ofB, membership: { service: 'static', members: [addressOf(a)] } })
    t.is(b.sessions.find(id)?.get('n'), 1)
  })
}

test('members with certificates find each other, and use renewed files for new connections', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'certificates-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const install = (name: string): Promise<unknown> =>
    Promise.all(['key', 'crt'].map(end => copyFile(`${certificates}${name}.${end}`, join(folder, `member.${end}`))))
  await install('expired')
  const start = loopbackGroup(t)
  const tls = { key: join(folder, 'member.key'), cert: join(folder, 'member.crt'), ca: `${certificates}authority.crt` }
  const a = await start('a', { tls })
  await install('renewed')
  const b = await start('b', { tls: certificateOf('member'), membership: { members: [addressOf(a)] } })
  await until(() => a.members.length === 1 && b.members.length === 1)
  t.pass()
})

test('when tls.ca loses an authority, the connections that depend on it end, and the others stay', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'certificates-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const ca = join(folder, 'ca.crt')
  const both = ['authority', 'stranger-authority'].map(one => readFileSync(`${certificates}${one}.crt`)).join('')
  await writeFile(ca, both)
  const start = loopbackGroup(t)
  const a = await start('a', { tls: { ...certificateOf('member'), ca } })
  const membership = { members: [addressOf(a)] }
  await start('b', { tls: { ...certificateOf('renewed'), ca: both }, membership })
  const stranger = await start('stranger', { tls: { ...certificateOf('stranger'), ca: both }, membership })
  await until(() => a.members.length === 2 && stranger.members.length === 2)
  const topic = { receive() {} }
  const [ofA, ofStranger] = [a, stranger].map(({ channel }) => channel.topic('probe', topic))
  const reaches = (from: typeof ofA, to: Cluster): Promise<boolean> =>
    new Promise(done =>
      from?.send(Uint8Array.of(1), { to: [to.channel.local.id], ack: 'applied', timeoutMs: 5_000 }, ({ outcome }) =>
        done(outcome === 'met'),
      ),
    )
  t.true(await reaches(ofStranger, a))
  const gone: string[] = []
  a.on('memberDisappeared', ({ name }) => gone.push(name))
  await copyFile(`${certificates}authority.crt`, ca)
  await until(() => Object.keys(refusedBy(a)).length > 0)
  t.deepEqual([await reaches(ofStranger, a), await reaches(ofA, stranger)], [false, false])
  t.false(gone.includes('b'))
})

test('a peer that ends its connections is not reported as having another secret', async t => {
  const refusals: string[] = []
  const security = {
    keys: [{ id: 'key', key: Buffer.alloc(32) }],
    acceptsPlain: false,
    refused: (_: unknown, why: string) => refusals.push(why),
  }
  const secured = createNodeRuntime().network.secured(security as never)
  let dialled: Stream | undefined
  const listener = await secured.listen({ host: '127.0.0.1', port: 0 }, accepted => ({
    data() {
      accepted.destroy()
      // The dialler writes twice before it reads again, so it gets EPIPE and no reset.
      for (const byte of [1, 2]) dialled?.write(Buffer.of(byte))
    },
    closed() {},
  }))
  t.teardown(() => listener.close())
  await new Promise<unknown>(closed => {
    dialled = secured.connect(listener.endpoint, 10_000, {
      opened: () => dialled?.write(Buffer.of(0)),
      data() {},
      closed,
    })
  })
  t.deepEqual(refusals, [])
})

test('a flood of silent connections keeps no member out', async t => {
  const start = loopbackGroup(t)
  const a = await start('a', { secret })
  const silent: Socket[] = []
  t.teardown(() => silent.forEach(socket => void socket.destroy()))
  for (let n = 0; n < 200; n++)
    silent.push(
      connect(a.channel.local.port, '127.0.0.1')
        .on('error', () => {})
        .resume(),
    )
  await Promise.all(silent.map(socket => once(socket, 'connect')))
  const b = await start('b', { secret, membership: { service: 'static', members: [addressOf(a)] } })
  await until(() => a.members.length === 1 && b.members.length === 1)
  await until(() => silent.every(socket => socket.destroyed))
  t.pass()
})

/** Closes each connection. To clear text it first responds with an alert, as OpenSSL 3.5 does. `dials` has the kind of each one. */
async function alerting(t: ExecutionContext): Promise<{ membership: { members: string[] }; dials: string[] }> {
  const dials: string[] = []
  const server = createServer(socket => {
    socket
      .on('error', () => {})
      .once('data', bytes => {
        // A single byte is a liveness probe.
        if (bytes.length > 1) dials.push(bytes[0] === 0x16 ? 'TLS' : 'clear')
        socket.end(bytes[0] === 0x16 ? '' : Uint8Array.of(0x15, 3, 3, 0, 2, 2, 22))
      })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  return { membership: { members: [`127.0.0.1:${(server.address() as AddressInfo).port}`] }, dials }
}

test('a member without a secret does not take a TLS alert for another protocol', async t => {
  const member = await loopbackGroup(t)('a', { membership: (await alerting(t)).membership })
  t.regex((await once(member, 'alone'))[0].asked[0].answer, /^closes the connection/)
})

test('a member that accepts clear text tries encryption again after a TLS alert', async t => {
  const { membership, dials } = await alerting(t)
  await loopbackGroup(t)('a', { secret, plain: 'accept', membership })
  await until(() => dials.length >= 3)
  t.deepEqual(dials.slice(0, 3), ['TLS', 'clear', 'TLS'])
})

const NEIGHBORS: readonly (readonly [string, ClusterOptions, ClusterOptions])[] = [
  ['another secret', { secret: [secret, `an earlier one: ${secret}`] }, { secret: other }],
  ['no secret', { secret, plain: 'accept' }, { secret: false }],
  ['a secret, beside a member without one', { secret: false }, { secret }],
  ['certificates, beside a member with a secret', { secret }, certified],
  ['a secret, beside a member with certificates', certified, { secret }],
  ['another authority', ofShops('shop', 'shops'), certified],
]
for (const [what, ours, theirs] of NEIGHBORS) {
  test(`neither side notices a refusal on one of the next ports, where a group has ${what}`, async t => {
    const start = loopbackGroup(t)
    const port = await freePorts(2)
    const neighbor = await start('b', { ...theirs, receiver: { port: port + 1 }, membership: { service: 'static' } })
    const membership = { service: 'static', members: [`127.0.0.1:${port}`] } as const
    const member = await start('a', { ...ours, membership, runtime: fasterRuntime(2) })
    const [{ asked }] = (await once(member, 'alone')) as [AloneReport]
    t.deepEqual(asked, [{ address: `127.0.0.1:${port}`, answer: 'refuses connections' }])
    t.deepEqual([refusedBy(member), refusedBy(neighbor), neighbor.members], [{}, {}, []])
  })
}

for (const [how, options, ofFinder] of [
  ['a secret', { secret }, { secret }],
  ['the second of two secrets', { secret }, { secret: [other, secret] }],
  ['certificates', certified, certified],
  ['no encryption', { secret: false }, { secret: false }],
] as const) {
  test(`a member on one of the next ports is found with ${how}`, async t => {
    const start = loopbackGroup(t)
    const port = await freePorts(2)
    const membership = { service: 'static', members: [`127.0.0.1:${port}`] } as const
    await start('a', { ...options, receiver: { port: port + 1 }, membership })
    const finder = await start('b', { ...ofFinder, membership })
    await until(() => finder.members.length === 1)
    t.deepEqual(refusedBy(finder), {})
  })
}
