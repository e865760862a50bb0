import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { decodeFrame, encodeFrame } from '../../lib/channel/wire/codec.js'
import { FrameDecoder, PREFIX_BYTES } from '../../lib/channel/wire/frame.js'
import type { Frame } from '../../lib/channel/wire/messages.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { FRAME_BYTES_MAX, nextFrame } from '../helpers/frames.js'
import { until } from '../helpers/loopback-cluster.js'
import { networkWith, plainClock } from '../helpers/plain-runtime.js'

/** Times, addresses and names as the frozen messages have them. */
const GOLDEN = { group: 'shop', host: '10.0.0.1', port: 4_000, wallMs: 1_750_000_000_123 }

const golden = (name: string): Buffer => {
  const file = new URL(`../../../test/golden/${name}.hex`, import.meta.url)
  return Buffer.from(readFileSync(file, 'latin1').trim(), 'hex')
}

/** The recorded hello, with these protocol versions. */
function helloWith(protocolMin: number, protocolMax: number): Uint8Array {
  const hello = decodeFrame(golden('hello').subarray(PREFIX_BYTES))
  if (hello?.kind !== 'hello') throw new Error('hello.hex is something else')
  return encodeFrame({ ...hello, protocolMin, protocolMax })
}

/** A peer that sends recorded bytes, on connections it opened and on those it accepted. */
class Peer {
  readonly heard: Frame[] = []
  /** Connections on which a member greeted us. */
  readonly greeted: Socket[] = []
  readonly #t: ExecutionContext

  constructor(t: ExecutionContext) {
    this.#t = t
  }

  /** Listens at the address of the recorded member, and answers each hello with the recorded welcome. */
  async listen(welcome: Uint8Array): Promise<number> {
    const server = createServer(socket => {
      this.greeted.push(socket)
      this.#hear(socket, frame => {
        if (frame.kind === 'hello') socket.write(welcome)
        // Answers with the time of the recorded messages. With another time its clock would seem to be wrong.
        if (frame.kind === 'echo')
          socket.write(encodeFrame({ kind: 'echoReply', nonce: frame.nonce, clusterTime: GOLDEN.wallMs }))
      })
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    this.#t.teardown(() => server.close())
    return (server.address() as AddressInfo).port
  }

  async dial(port: number): Promise<Socket> {
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    this.#hear(socket)
    return socket
  }

  frames<K extends Frame['kind']>(kind: K): Extract<Frame, { kind: K }>[] {
    return this.heard.filter((frame): frame is Extract<Frame, { kind: K }> => frame.kind === kind)
  }

  #hear(socket: Socket, heard: (frame: Frame) => void = () => {}): void {
    const decoder = new FrameDecoder(FRAME_BYTES_MAX)
    this.#t.teardown(() => socket.destroy())
    socket.on('error', () => {})
    socket.on('data', (bytes: Buffer) => {
      decoder.push(bytes)
      for (let body = nextFrame(decoder); body !== undefined; body = nextFrame(decoder)) {
        const frame = decodeFrame(body)
        if (frame === undefined) continue
        this.heard.push(frame)
        heard(frame)
      }
    })
  }
}

/** A current member whose clock shows the recorded time. It reaches the address in the recorded messages at `port` of this host. */
async function member(t: ExecutionContext, port: number): Promise<Cluster> {
  const { clock, random, network } = createNodeRuntime()
  const offsetMs = GOLDEN.wallMs - clock.wall()
  const runtime: Runtime = {
    random,
    clock: plainClock({
      wall: () => clock.wall() + offsetMs,
      monotonic: () => clock.monotonic(),
      soon: run => clock.soon(run),
      setTimer: (delayMs, run) => clock.setTimer(delayMs, run),
    }),
    network: networkWith(network, {
      connect: (to, timeoutMs, handlers) =>
        network.connect(to.host === GOLDEN.host ? { host: '127.0.0.1', port } : to, timeoutMs, handlers),
    }),
  }
  const cluster = await createCluster({
    name: 'today',
    group: GOLDEN.group,
    runtime,
    membership: { service: 'static' },
    // Without an announced address, a member on loopback would not dial another host.
    receiver: { address: '127.0.0.1', port: 0, announce: '127.0.0.1' },
    replication: { joinTimeoutMs: 100 },
  })
  t.teardown(() => cluster.leave())
  return cluster
}

/** A message of today's `Message` frame around a frozen payload. */
function carried(payload: Uint8Array): Uint8Array {
  return encodeFrame({ kind: 'message', topic: '~sessions', ack: 2, payload })
}

test('unknown fields and messages of a future release are skipped and counted, and the connection stays open', async t => {
  const peer = new Peer(t)
  const port = await peer.listen(extended(golden('welcome')))
  const today = await member(t, port)
  const socket = await peer.dial(today.channel.local.port)
  socket.write(extended(helloWith(4, 4)))
  await until(() => today.members.length === 1)
  t.is(peer.frames('welcome')[0]?.protocol, 4)
  // A kind of frame that is not known: field 31, two bytes.
  socket.write(framed(Uint8Array.of(0xfa, 0x01, 0x02, 0x08, 0x01)))
  // A kind of replication message that is not known: number 99.
  socket.write(carried(Uint8Array.of(0x08, 99)))
  // A known message with a field that is not.
  socket.write(carried(Buffer.concat([golden('replication-askDigest'), UNKNOWN_FIELD])))
  socket.write(extended(golden('echo')))
  await until(() => peer.frames('echoReply').length === 1)
  await until(() => peer.frames('ack').some(ack => ack.received === 2))
  t.is(today.replication.stats().unreadable, 1)
  const { transport } = today.channel.stats() as { transport: { receiver: { badFrames: number } } }
  t.is(transport.receiver.badFrames, 0)
  t.false(socket.destroyed)
  t.is(today.members.length, 1)
})

/** Greets a member as a release that offers these protocol versions. */
async function greet(t: ExecutionContext, protocolMin: number, protocolMax: number) {
  const peer = new Peer(t)
  const today = await member(t, 1)
  const socket = await peer.dial(today.channel.local.port)
  socket.write(helloWith(protocolMin, protocolMax))
  return { peer, today, socket }
}

for (const [min, max, spoken] of [
  [3, 4, 4],
  [4, 5, 4],
] as const) {
  test(`a release that offers the protocols ${min} to ${max} is answered in ${spoken}`, async t => {
    const { peer } = await greet(t, min, max)
    await until(() => peer.frames('welcome').length === 1)
    t.is(peer.frames('welcome')[0]?.protocol, spoken)
  })
}

for (const [min, max] of [
  [1, 3],
  [5, 5],
] as const) {
  test(`a release that offers the protocols ${min} to ${max} is refused with the reason`, async t => {
    const { peer, today, socket } = await greet(t, min, max)
    await once(socket, 'close')
    t.deepEqual(peer.frames('refused'), [{ kind: 'refused', reason: 'protocol', detail: 'speaking 4 to 4' }])
    t.deepEqual(today.channel.stats()['hellosRefused'], { protocol: 1 })
    t.is(today.members.length, 0)
  })
}

/** Field 100, two bytes of it. */
const UNKNOWN_FIELD = Uint8Array.of(0xa2, 0x06, 0x02, 0x01, 0x02)

/** The same frame with an unknown field at the end of its message. */
function extended(frame: Uint8Array): Uint8Array {
  const tag = frame[PREFIX_BYTES] as number
  const at = PREFIX_BYTES + ((frame[PREFIX_BYTES + 1] as number) > 127 ? 3 : 2)
  const body = Buffer.concat([frame.subarray(at), UNKNOWN_FIELD])
  const length = body.length > 127 ? [(body.length & 127) | 128, body.length >> 7] : [body.length]
  return framed(Buffer.concat([Uint8Array.of(tag, ...length), body]))
}

function framed(body: Uint8Array): Uint8Array {
  const prefix = Buffer.alloc(PREFIX_BYTES)
  prefix.writeUInt32BE(body.length)
  return Buffer.concat([prefix, body])
}
