import test from 'ava'
import type { Network, Stream, StreamHandlers } from '../../../../lib/base/runtime/runtime.js'
import { type DialContext, OutgoingConnection } from '../../../../lib/channel/transport/outgoing-connection.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

const times = { incarnation: 0, clusterTime: 0, clockSettled: true }

/** A dial whose first attempt has taken too long, and how many attempts there are after this turn of the event loop. */
function slowDial() {
  const destroyed = new Set<number>()
  const results: unknown[] = []
  const streams: StreamHandlers[] = []
  const soon: (() => void)[] = []
  const clock = Object.assign(new VirtualClock(), { soon: (run: () => void) => void soon.push(run) })
  const connect: Network['connect'] = (remote, _timeoutMs, handlers) => {
    const attempt = streams.push(handlers) - 1
    const stream: Partial<Stream> = {
      remote,
      bufferedBytes: 0,
      write: () => true,
      destroy() {
        destroyed.add(attempt)
        handlers.closed('local')
      },
    }
    return stream as Stream
  }
  const member = { id: '1'.repeat(32), name: 'a', host: '127.0.0.1', port: 4_000 }
  const context: DialContext = {
    clock,
    network: { connect },
    maxFrameBytes: 1_000_000,
    dialTimeoutMs: 3_000,
    hello: purpose => ({ kind: 'hello', protocolMin: 1, protocolMax: 1, group: 'g', purpose, member, ...times }),
  }
  const connection = new OutgoingConnection(context, member, 'control', context.dialTimeoutMs, result =>
    results.push(result),
  )
  clock.advance(750)
  return {
    streams,
    destroyed,
    results,
    connection,
    clock,
    endTurn() {
      for (const run of soon.splice(0)) run()
      return streams.length
    },
  }
}

test('an attempt that nobody accepts in time is followed by another', t => {
  t.is(slowDial().endTurn(), 2)
})

test('an attempt that was accepted while the process was busy goes on', t => {
  const dial = slowDial()
  dial.streams[0]?.opened?.()
  t.is(dial.endTurn(), 1)
})

type Dial = ReturnType<typeof slowDial>
const OUTCOMES: readonly [string, (dial: Dial) => void, destroyed: number[], end?: string][] = [
  ['the first is refused', ({ streams }) => streams[0]?.closed('refused'), [1, 2], 'refused'],
  ['the first fails otherwise', ({ streams }) => streams[0]?.closed('unreachable'), [1]],
  ['the first is accepted', ({ streams }) => streams[0]?.opened?.(), [1, 2]],
  ['the last is accepted', ({ streams }) => streams[2]?.opened?.(), [0, 1]],
  ['the last is refused', ({ streams }) => streams[2]?.closed('refused'), [0, 1], 'refused'],
  ['the owner gives up', ({ connection }) => connection.destroy(), [0, 1, 2], 'local'],
]
for (const [what, happen, destroyed, end] of OUTCOMES) {
  test(`of three attempts, at most one stays open if ${what}`, t => {
    const dial = slowDial()
    dial.endTurn()
    dial.clock.advance(750)
    t.is(dial.endTurn(), 3)
    happen(dial)
    t.deepEqual([...dial.destroyed].sort(), destroyed)
    t.deepEqual(dial.results, end === undefined ? [] : [{ kind: 'failed', end }])
  })
}
