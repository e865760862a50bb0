import test from 'ava'
import type { Stream } from '../../../../lib/base/runtime/runtime.js'
import { Scheduler } from '../../../../lib/base/runtime/scheduler.js'
import { Connection } from '../../../../lib/channel/transport/connection.js'
import { encodeFrame } from '../../../../lib/channel/wire/codec.js'
import { frames } from '../../../../lib/channel/wire/frame-space.js'
import type { Frame } from '../../../../lib/channel/wire/messages.js'
import { plainClock } from '../../../helpers/plain-runtime.js'

const clock = plainClock({
  wall: () => 0,
  monotonic: () => 0,
  setTimer: () => ({ cancel() {} }),
  soon: () => {},
})

function message(text: string): Uint8Array {
  return encodeFrame({ kind: 'message', topic: 't', ack: 0, payload: Buffer.from(text) })
}

test('a handler that fails is not hidden, and ends the connection, which could only stay silent', t => {
  let destroyed = 0
  const taken: Frame[] = []
  const connection = new Connection(clock, 1_000, {
    frame: frame => {
      taken.push(frame)
      throw new Error('in a handler')
    },
    closed: () => {},
  })
  const { streamHandlers } = connection
  const stream: Partial<Stream> = { bufferedBytes: 0, destroy: () => void (destroyed += 1), pause: () => {} }
  connection.attach(stream as Stream)
  t.throws(() => streamHandlers.data(message('one')), { message: 'in a handler' })
  t.is(destroyed, 1)
  streamHandlers.data(message('two'))
  t.is(taken.length, 1)
})

test('what a connection has written is held until the system has it, of which nobody need tell', t => {
  const connection = new Connection(clock, 1_000, { frame() {}, closed() {} })
  const stream = { bufferedBytes: 0, isFull: false, write: (): boolean => !stream.isFull }
  connection.attach(stream as Partial<Stream> as Stream)
  const frame = (): Uint8Array => frames.room(3_000).view(3_000)
  // All frames must be in one chunk, however full other tests have left the current one.
  let first = frame()
  while (first.byteOffset > 0) first = frame()
  const chunk = frames.chunkOf(first.buffer)
  const before = chunk?.holders ?? 0
  const held = (): number => (chunk?.holders ?? 0) - before
  connection.write(first)
  t.is(held(), 1)
  connection.flush()
  t.is(held(), 0)
  // Taken a little later, without a word.
  stream.bufferedBytes = 3_000
  connection.send(frame())
  t.is(held(), 1)
  stream.bufferedBytes = 0
  connection.write(frame())
  t.is(held(), 2)
  stream.bufferedBytes = 3_000
  stream.isFull = true
  const { write } = stream
  stream.write = () => {
    // What came before has gone.
    t.is(held(), 1)
    return write()
  }
  stream.bufferedBytes = 0
  connection.flush()
  t.is(held(), 0)
})

test('while the turns are long, a bulk connection takes a whole response of a state transfer in one batch', t => {
  const piecesTaken = (isBulk: boolean, extraMs: number): number => {
    const own = plainClock(clock)
    const scheduler = Scheduler.of(own)
    const connection = new Connection(own, 1_000, { frame() {}, closed() {} })
    if (isBulk) connection.carryBulk()
    scheduler.allowExtra(extraMs)
    let count = 0
    for (; !connection.congested; count++) connection.write(new Uint8Array(500_000))
    return count
  }
  t.deepEqual([piecesTaken(true, 100), piecesTaken(false, 100), piecesTaken(true, 0)], [14, 6, 1])
})
