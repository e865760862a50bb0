import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import type { ReceiverStats } from '../../lib/channel/transport/channel-receiver.js'
import { TRANSPORT_TICK_MS } from '../../lib/channel/transport/response-watch.js'
import type { Session } from '../../lib/index.js'
import { group, type Tapped, warmedUp, write } from '../helpers/tapped-group.js'

/*
 * What a write costs, counted instead of timed, so that it is the same on every machine: bytes on the wire, writes to
 * sockets, bytes copied, and memory allocated. Each bound is today's figure. If a change lowers a figure, lower its
 * bound. If a change raises it, there must be a reason.
 */

/** Bytes of a delta of one attribute on the wire beyond the attribute's own: frame, topic, key, stamp, context. */
const OVERHEAD_BYTES = 95
/** Times a value's bytes are moved by `set`, `slice` and `copy` from `Session.set` to the socket, one peer, one batch. */
const COPIES_OUT = 2
/** And from the socket to the record of the receiver, and to the ring. */
const COPIES_IN = 2
/** Looks at the clock for finding a session, setting an attribute and committing it; each takes as long as a copy of 1 KiB. */
const LOOKS_OUT = 3
/** And for merging it elsewhere. */
const LOOKS_IN = 1

/** Heap that finding a session, setting an attribute of 64 B and committing it asks for. It is about 2,720 B. */
const HEAP_OUT = 2_750
const WRITE_HEAP = fileURLToPath(new URL('../helpers/write-heap.js', import.meta.url))

test('a small delta costs its bytes and a bounded overhead on the wire', async t => {
  for (const size of [64, 1_024]) {
    const { writer, settle } = await group('bytes', 2)
    const session = await warmedUp(writer.cluster, settle)
    reset(writer)
    for (let n = 0; n < 100; n++) write(writer.cluster, session, size, n)
    await settle()
    const overhead = writer.dialled.bytes / 100 - size
    t.log(`${size} B: ${overhead.toFixed(1)} B more on the wire`)
    t.true(overhead <= OVERHEAD_BYTES, `${size} B cost ${overhead} B more, not ${OVERHEAD_BYTES}`)
  }
})

test('each further peer costs the same bytes again and no more', async t => {
  const { writer, settle } = await group('peers', 4)
  const session = await warmedUp(writer.cluster, settle)
  reset(writer)
  for (let n = 0; n < 100; n++) write(writer.cluster, session, 64, n)
  await settle()
  t.true(writer.dialled.bytes / 300 - 64 <= OVERHEAD_BYTES)
})

test('deltas of one turn leave in one write per peer', async t => {
  for (const [nodes, count] of [
    [2, 1],
    [2, 100],
    [2, 1_000],
    [4, 100],
  ] as const) {
    const { writer, settle } = await group('batch', nodes)
    const session = await warmedUp(writer.cluster, settle)
    reset(writer)
    for (let n = 0; n < count; n++) write(writer.cluster, session, 64, n)
    await settle()
    t.is(writer.dialled.writes, nodes - 1, `${count} deltas, ${nodes} members`)
  }
})

test('a batch that waits for its acknowledgements gets one for all', async t => {
  const { writer, members, pause, settle } = await group('acks', 2)
  const session = await warmedUp(writer.cluster, settle)
  const reader = members.find(member => member !== writer) as Tapped
  // At every moment between two ticks of the transport. If a tick comes before the acknowledgement, the writer asks whether
  // the reader is alive. That answer is a write too, but no acknowledgement.
  for (let moment = 0; moment < TRANSPORT_TICK_MS; moment += 5) {
    reset(reader)
    const { acks } = receiverStats(reader)
    const receipts = Array.from({ length: 100 }, (_, n) => write(writer.cluster, session, 64, n, 'applied'))
    await settle()
    const outcomes = await Promise.all(receipts)
    t.true(outcomes.every(receipt => receipt?.outcome === 'met'))
    t.is(receiverStats(reader).acks - acks, 1, `${moment} ms after the first batch`)
    const { bytes, writes } = reader.accepted
    t.true(writes <= 2 && bytes <= 16 * writes, `${writes} answers of ${bytes} bytes`)
    await pause(5)
  }
})

test('a delta costs few looks at the clock', async t => {
  const { writer, members, settle } = await group('looks', 2)
  const { id } = await warmedUp(writer.cluster, settle)
  for (const member of members) reset(member)
  for (let n = 0; n < 1_000; n++) write(writer.cluster, writer.cluster.sessions.find(id) as Session, 64, n)
  const out = writer.looks.count / 1_000
  await settle()
  const [inward] = members.filter(member => member !== writer).map(({ looks }) => looks.count / 1_000)
  t.log(`${out.toFixed(2)} looks on the way out, ${inward?.toFixed(2)} on the way in`)
  t.true(Math.round(out) <= LOOKS_OUT, `${out} looks on the way out`)
  t.true(Math.round(inward ?? Infinity) <= LOOKS_IN, `${inward} looks on the way in`)
})

test('a small write asks for little memory', async t => {
  // If V8 compiles on another thread, the result depends on the load of the machine.
  const { stdout } = await promisify(execFile)(process.execPath, ['--no-concurrent-recompilation', WRITE_HEAP])
  const used = JSON.parse(stdout) as number[]
  // The first rounds are not compiled yet. In some of the others the garbage collector ran, or the engine compiled anew.
  const median = used.slice(-121).toSorted((a, b) => a - b)[60] as number
  t.log(`${Math.round(median)} B of heap: ${used.map(Math.round).join(' ')}`)
  t.true(median <= HEAP_OUT, `${median} B of heap`)
})

test.serial('the bytes of a value are copied a bounded number of times', async t => {
  const size = 16_384
  const { writer, settle, pause } = await group('copies', 2)
  const session = await warmedUp(writer.cluster, settle)
  const copied = countCopies(size)
  try {
    for (let n = 0; n < 10; n++) write(writer.cluster, session, size, n)
    // The writer has given everything to its sockets, and nothing has arrived.
    await pause(1)
    const out = copied.bytes / (10 * size)
    copied.bytes = 0
    await settle()
    const inward = copied.bytes / (10 * size)
    t.log(`copied ${out.toFixed(2)} times on the way out, ${inward.toFixed(2)} times on the way in`)
    t.true(Math.round(out) <= COPIES_OUT, `${out} copies on the way out`)
    t.true(Math.round(inward) <= COPIES_IN, `${inward} copies on the way in`)
  } finally {
    copied.end()
  }
})

/** The counters of the side that receives messages and acknowledges them. */
function receiverStats({ cluster }: Tapped): ReceiverStats {
  return (cluster.stats().channel.transport as { readonly receiver: ReceiverStats }).receiver
}

function reset({ dialled, accepted, looks }: Tapped): void {
  looks.count = 0
  Object.assign(dialled, { writes: 0, bytes: 0 })
  Object.assign(accepted, { writes: 0, bytes: 0 })
}

/** Counts the bytes that JavaScript moves between buffers, in pieces of at least half of `size`. */
function countCopies(size: number): { bytes: number; end(): void } {
  const typed = Object.getPrototypeOf(Uint8Array.prototype) as Uint8Array
  const { set, slice } = typed
  const { copy } = Buffer.prototype
  const count = { bytes: 0, end }
  const add = (bytes: number): void => {
    if (bytes >= size / 2) count.bytes += bytes
  }
  typed.set = function (this: Uint8Array, from, offset) {
    add(from.length)
    set.call(this, from, offset)
  }
  typed.slice = function (this: Uint8Array, start, end) {
    const part = slice.call(this, start, end)
    add(part.length)
    return part
  } as Uint8Array['slice']
  Buffer.prototype.copy = function (this: Buffer, ...to: Parameters<Buffer['copy']>) {
    const bytes = copy.apply(this, to)
    add(bytes)
    return bytes
  }
  return count

  function end(): void {
    Object.assign(typed, { set, slice })
    Object.assign(Buffer.prototype, { copy })
  }
}
