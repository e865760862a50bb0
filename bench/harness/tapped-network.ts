import type { Network, Stream, StreamHandlers } from '../../lib/base/runtime/runtime.js'
import { decodeFrame } from '../../lib/channel/wire/codec.js'
import { FrameDecoder, PREFIX_BYTES } from '../../lib/channel/wire/frame.js'
import type { Frame } from '../../lib/channel/wire/messages.js'

/**
 * Hears how many bytes pass; each call is one read, one write, one datagram sent. `dialled`: over a connection of this
 * side's, which carries its messages; over one that it accepted go its acknowledgements.
 */
export interface NetworkTap {
  read?(bytes: number, dialled: boolean): void
  written?(bytes: number, dialled: boolean): void
  datagram?(bytes: number): void
  /** A whole frame or a datagram has arrived. Only for clear text. */
  received?(bytes: number, kind: Frame['kind'] | undefined): void
}

type Streams = ReturnType<Network['secured']>

/** The same network, which also counts traffic. */
export function tappedNetwork(network: Network, tap: NetworkTap): Network {
  return {
    ...(network.hostName !== undefined && { hostName: network.hostName }),
    addresses: () => network.addresses(),
    lookup: name => network.lookup(name),
    services: name => network.services(name),
    sourceAddress: to => network.sourceAddress(to),
    secured: security => tappedStreams(network.secured(security), tap),
    ...tappedStreams(network, tap),
    async bindDatagram(options, handlers) {
      const socket = await network.bindDatagram(options, {
        failed: error => handlers.failed(error),
        message: (bytes, from) => {
          tap.received?.(bytes.length, 'heartbeat')
          handlers.message(bytes, from)
        },
      })
      return {
        close: () => socket.close(),
        send: (bytes, to) => {
          tap.datagram?.(bytes.length)
          socket.send(bytes, to)
        },
      }
    },
  }
}

function tappedStreams(network: Streams, tap: NetworkTap): Streams {
  return {
    listen: (endpoint, accept) =>
      network.listen(endpoint, stream => tappedHandlers(accept(tappedStream(stream, tap, false)), tap, false)),
    connect: (endpoint, timeoutMs, handlers) =>
      tappedStream(network.connect(endpoint, timeoutMs, tappedHandlers(handlers, tap, true)), tap, true),
  }
}

function tappedStream(stream: Stream, tap: NetworkTap, dialled: boolean): Stream {
  return {
    get remote() {
      return stream.remote
    },
    get bufferedBytes() {
      return stream.bufferedBytes
    },
    write: bytes => {
      tap.written?.(bytes.length, dialled)
      return stream.write(bytes)
    },
    writeAll: pieces => {
      tap.written?.(
        pieces.reduce((sum, { length }) => sum + length, 0),
        dialled,
      )
      return stream.writeAll(pieces)
    },
    end: () => stream.end(),
    destroy: () => stream.destroy(),
    reset: () => stream.reset(),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
  }
}

function tappedHandlers(handlers: StreamHandlers, tap: NetworkTap, dialled: boolean): StreamHandlers {
  const frames = tap.received && new FrameDecoder(1_048_576)
  return {
    ...(handlers.borrows === true && { borrows: true }),
    opened: () => handlers.opened?.(),
    data: bytes => {
      tap.read?.(bytes.length, dialled)
      frames?.push(bytes)
      while (frames?.advance())
        tap.received?.(
          PREFIX_BYTES + frames.end - frames.start,
          decodeFrame(frames.bytes, frames.start, frames.end)?.kind,
        )
      frames?.keep()
      handlers.data(bytes)
    },
    drain: () => handlers.drain?.(),
    closed: end => handlers.closed(end),
  }
}
