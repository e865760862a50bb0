import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer } from 'node:net'
import { format } from 'node:util'
import test from 'ava'
import debugging from 'debug'
import type { AloneReport } from '../../lib/index.js'
import { fasterRuntime } from '../helpers/faster-runtime.js'
import { loopbackGroup, multicastPort, until } from '../helpers/loopback-cluster.js'
import { runScript } from '../helpers/run-script.js'

/** A lone member waits for seconds before it asks again, and before it warns. */
const runtime = fasterRuntime(2)

test('a member finds the other through a load balancer that first leads back to the member itself', async t => {
  const ports: number[] = []
  let accepted = 0
  const balancer = createServer(outside => {
    const inside = createConnection(ports[accepted++ % ports.length] ?? 0, '127.0.0.1')
    outside.pipe(inside).pipe(outside)
    for (const socket of [outside, inside]) socket.on('error', () => {})
    inside.on('close', () => outside.destroy())
    outside.on('close', () => inside.destroy())
  })
  balancer.listen(0, '127.0.0.1')
  await once(balancer, 'listening')
  t.teardown(() => balancer.close())
  const members = [`127.0.0.1:${(balancer.address() as AddressInfo).port}`]

  const join = loopbackGroup(t)
  const a = await join('a', { runtime, membership: { service: 'static', members } })
  ports.push(a.channel.local.port)
  const asked = (): number => (a.channel.stats()['transport'] as { receiver: { refused: number } }).receiver.refused
  await until(() => asked() > 0)
  t.is(a.members.length, 0)
  const b = await join('b', { runtime, membership: { service: 'static' } })
  ports.push(b.channel.local.port)
  await until(() => a.members.length === 1 && b.members.length === 1, 40_000)
  t.is(b.members[0]?.name, 'a')
})

test('two members of different groups each report the other, in an event and a process warning', async t => {
  const warnings: string[] = []
  const listener = (warning: Error & { code?: string }): void => {
    if (warning.code === 'TRIBELINE_ALONE') warnings.push(warning.message)
  }
  process.on('warning', listener)
  t.teardown(() => process.off('warning', listener))
  const a = await loopbackGroup(t)('a', { runtime, membership: { service: 'static' } })
  const address = `127.0.0.1:${a.channel.local.port}`
  const b = await loopbackGroup(t)('b', { runtime, membership: { service: 'static', members: [address] } })
  const [[ofA], [ofB]] = (await Promise.all([once(a, 'alone'), once(b, 'alone')])) as [[AloneReport], [AloneReport]]
  t.deepEqual(ofA.asked, [])
  t.deepEqual(ofA.heard, [`the group "${ofB.group}", b at 127.0.0.1:${b.channel.local.port}`])
  t.deepEqual(ofB.asked, [{ address, answer: 'belongs to another group' }])
  // Members of other tests in this file may warn, too.
  const ofThese = (): string[] =>
    warnings.filter(text => [ofA.group, ofB.group].some(group => text.includes(`its group, "${group}"`)))
  await until(() => ofThese().length === 2)
  t.true(ofThese().some(text => text.includes(`announced at ${address}`)))
})

// Serial, because processes that other tests start would inherit DEBUG.
test.serial('with DEBUG set, every join and departure is logged', async t => {
  const lines: string[] = []
  const { log } = debugging
  debugging.log = (...parts: unknown[]) => void lines.push(format(...parts))
  debugging.enable('tribeline:*')
  t.teardown(() => {
    debugging.disable()
    debugging.log = log
  })
  const join = loopbackGroup(t)
  await join('first')
  const second = await join('second')
  const address = `127.0.0.1:${second.channel.local.port}`
  await until(() => lines.some(line => line.includes(`second at ${address} joined`)))
  await second.leave()
  await until(() => lines.some(line => line.includes(`second at ${address} is gone: left`)))
  t.pass()
})

test('a process whose multicast sends are refused warns once, with the error code and the remedy', async t => {
  const program = `import '${new URL('../helpers/refuse-multicast.js', import.meta.url)}'
    const membership = { bind: '127.0.0.1', port: ${multicastPort()}, frequency: 100 }
    await (await createCluster({ membership, receiver: { address: '127.0.0.1', port: 0 } })).leave()`
  const { stderr } = await runScript(program, {})
  t.is(stderr.match(/TRIBELINE_MULTICAST.*EHOSTUNREACH.*Local Network/g)?.length, 1, stderr)
})
