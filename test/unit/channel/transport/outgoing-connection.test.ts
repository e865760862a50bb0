import test from 'ava'
import type { Clock, Network, Stream, StreamHandlers } from '../../../../lib/base/runtime/runtime.js'
import { type DialContext, OutgoingConnection } from '../../../../lib/channel/transport/outgoing-connection.js'

const times = { incarnation: 0, clusterTime: 0, clockSettled: true }

/** A dial whose first attempt has taken too long, and how many attempts there are after this turn of the event loop. */
function slowDial(): { readonly streams: StreamHandlers[]; endTurn(): number } {
  const streams: StreamHandlers[] = []
  const timers: { readonly delayMs: number; readonly run: () => void }[] = []
  const soon: (() => void)[] = []
  const clock: Clock = {
    wall: () => 0,
    monotonic: () => 0,
    soon: run => void soon.push(run),
    setTimer: (delayMs, run) => {
      timers.push({ delayMs, run })
      return { cancel() {} }
    },
  }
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
  timers.find(({ delayMs }) => delayMs < context.dialTimeoutMs)?.run()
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
