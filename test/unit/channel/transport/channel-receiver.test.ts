import test from 'ava'
import type { Network, Stream, StreamHandlers } from '../../../../lib/base/runtime/runtime.js'
import type { Member } from '../../../../lib/channel/membership/member.js'
import { ChannelReceiver } from '../../../../lib/channel/transport/channel-receiver.js'
import type { ReceiverHandlers } from '../../../../lib/channel/transport/types.js'
import { encodeFrame } from '../../../../lib/channel/wire/codec.js'
import type { ConnectionPurpose } from '../../../../lib/channel/wire/messages.js'
import { plainClock } from '../../../helpers/plain-runtime.js'

const clock = plainClock({ wall: () => 0, monotonic: () => 0, setTimer: () => ({ cancel() {} }), soon: () => {} })
const times = { incarnation: 0, clusterTime: 0, clockSettled: true }
const [local, one, two] = ['a', 'b', 'c'].map((name, index) => ({
  id: `${index}`.repeat(32),
  name,
  host: '127.0.0.1',
  port: 4_000 + index,
})) as [Member, Member, Member]

test('a second connection for one purpose is told, a first one for another purpose is not', async t => {
  let accept: ((stream: Stream) => StreamHandlers) | undefined
  const network: Partial<Network> = {
    listen: async (endpoint, accepts) => {
      accept = accepts
      return { endpoint, unref() {}, close() {} }
    },
  }
  const repeated: string[] = []
  const handlers: Partial<ReceiverHandlers> = {
    hello: () => ({ kind: 'welcome', protocol: 1, member: local, ...times, known: [] }),
    repeated: ({ name }) => void repeated.push(name),
    ended() {},
  }
  const receiver = new ChannelReceiver(
    { clock, network: network as Network },
    { address: '127.0.0.1', port: 4_000, autoBind: 1, maxFrameBytes: 1_000_000 },
    handlers as ReceiverHandlers,
  )
  await receiver.start()
  const connect = (member: Member, purpose: ConnectionPurpose): StreamHandlers => {
    const stream: Partial<Stream> = { remote: member, bufferedBytes: 0, write: () => true }
    const connection = accept?.(stream as Stream) as StreamHandlers
    connection.data(
      encodeFrame({ kind: 'hello', protocolMin: 1, protocolMax: 1, group: 'g', purpose, member, ...times }),
    )
    return connection
  }

  const control = connect(one, 'control')
  connect(one, 'data')
  connect(two, 'control')
  connect(one, 'probe')
  connect(one, 'probe')
  t.deepEqual(repeated, [])

  connect(one, 'data')
  t.deepEqual(repeated, ['b'])

  control.closed('end')
  connect(one, 'control')
  t.deepEqual(repeated, ['b'])
})
