import test from 'ava'
import type { Network, Stream, StreamHandlers } from '../../../../lib/base/runtime/runtime.js'
import { type DialContext, OutgoingConnection } from '../../../../lib/channel/transport/outgoing-connection.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

const times = { incarnation: 0, clusterTime: 0, clockSettled: true }

/** A dial whose first attempt has taken too long, and how many attempts there are after this turn of the event loop. */
function slowDial(): { readonly streams: StreamHandlers[]; endTurn(): number } {
  const streams: StreamHandlers[] = []
  const soon: (() => void)[] = []
  const clock = Object.assign(new VirtualClock(), { soon: (run: () => void) => void soon.push(run) })
  const connect: Network['connect'] = (remote, _timeoutMs, handlers) => {
    streams.push(handlers)
    const stream: Partial<Stream> = {
      remote,
      bufferedBytes: 0,
      write: () => true,
      destroy: () => handlers.closed('local'),
    }
    return stream as Stream
  }
  const member = { id: '1'.repeat(32), name: 'a', host: '127.0.0.1', port: 4_000 }
  const context: DialContext = {
    clock,
    network: { connect } as Partial<Network> as Network,
    maxFrameBytes: 1_000_000,
    dialTimeoutMs: 3_000,
    hello: purpose => ({ kind: 'hello', protocolMin: 1, protocolMax: 1, group: 'g', purpose, member, ...times }),
  }
  new OutgoingConnection(context, member, 'control', context.dialTimeoutMs, () => {})
  clock.advance(750)
  return {
    streams,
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
