import { Buffer } from 'node:buffer'
import test from 'ava'
import { HintService } from '../../../../lib/channel/membership/hint-service.js'
import type {
  MembershipService,
  MembershipServiceHandlers,
} from '../../../../lib/channel/membership/membership-service.js'
import { decodeDatagram, encodeDatagram } from '../../../../lib/channel/wire/datagram.js'
import type { Heartbeat } from '../../../../lib/channel/wire/messages.js'

const heartbeat: Heartbeat = {
  group: 'shop',
  member: { id: '0123456789abcdef'.repeat(2), name: 'web-1', host: '10.0.0.1', port: 4_000 },
  incarnation: 3,
  count: 7,
  view: 'fedcba9876543210',
  leaving: false,
  clusterTime: 1_700_000_000_000,
  advertisements: [{ topic: 'copy', bytes: Uint8Array.of(1, 2, 3) }],
}

/** A hint service, the datagrams that it sends, and what its owner is told. */
async function started(): Promise<{ service: HintService; sent: Uint8Array[]; told: unknown[]; hear: Hear }> {
  const sent: Uint8Array[] = []
  const told: unknown[] = []
  let inner: MembershipServiceHandlers | undefined
  const multicast: MembershipService = {
    broadcasts: true,
    counts: { sent: 0, heard: 0, foreign: 0, garbage: 0 },
    start: async handlers => {
      inner = handlers
    },
    broadcast: one => void sent.push(encodeDatagram(one)),
    stop: () => {},
  }
  const service = new HintService(multicast)
  await service.start({
    heartbeat: one => void told.push(one),
    foreign: ({ group }) => void told.push(group),
    encrypted: ({ host }) => void told.push(host),
    address: endpoint => void told.push(endpoint),
  })
  return { service, sent, told, hear: one => inner?.heartbeat(one) }
}
type Hear = (heartbeat: Heartbeat) => void

test('a hint says the group and the address, and nothing else of a heartbeat', async t => {
  const { service, sent } = await started()
  service.broadcast(heartbeat)
  service.broadcast({ ...heartbeat, member: { ...heartbeat.member, id: 'f'.repeat(32), name: 'other' }, count: 8 })
  const [hint, next] = sent.map(bytes => Buffer.from(bytes).toString('latin1'))
  t.is(hint, next)
  const { group, member } = decodeDatagram(sent[0] as Uint8Array) as Heartbeat
  t.deepEqual([group, member.host, member.port], ['shop', '10.0.0.1', 4_000])
})

test('a member that leaves sends no hint', async t => {
  const { service, sent } = await started()
  service.broadcast({ ...heartbeat, leaving: true })
  t.deepEqual(sent, [])
})

test('a whole heartbeat that somebody sends as a datagram counts as an address only', async t => {
  const { told, hear } = await started()
  hear(heartbeat)
  hear({ ...heartbeat, leaving: true })
  const address = { host: '10.0.0.1', port: 4_000 }
  t.deepEqual(told, [address, address])
})
