import test from 'ava'
import type { Topic } from '../../../../lib/channel/topic.js'
import { decodeMessage, encodeMessage } from '../../../../lib/replication/messages/message-codec.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import { bodyOf, PartitionTopic } from '../../../../lib/storage/placement/partition-topic.js'
import { SMALL_TOPIC } from '../../../helpers/small-group.js'

test('a slow member gets only the first and the latest repair message of each kind', t => {
  const sent: ReplicationMessage[] = []
  const acks: (() => void)[] = []
  const local = { id: '1'.repeat(32), name: 'a', host: 'h', port: 1 }
  const member = { ...local, id: '2'.repeat(32), name: 'b' }
  const send: Topic['send'] = (payload, _options, settled) => {
    sent.push(decodeMessage(bodyOf(payload)))
    acks.push(() => settled?.({ outcome: 'met', wanted: 1, received: 1, applied: 0, faulty: [] }))
  }
  const topic = new PartitionTopic(
    { ...SMALL_TOPIC, name: 't', local, members: [member], clusterTime: () => 0, send, close() {} },
    0,
    1,
  )
  topic.meet([{ member, openedAtMs: 1 }], () => 'left')
  const repair = (n: number): ReplicationMessage[] => [
    { kind: 'askDigest', round: n },
    { kind: 'askDigest' },
    { kind: 'digest', digest: [], members: [], ready: true, round: n, fenced: false },
    { kind: 'reconcileStart', id: n },
  ]
  const others: ReplicationMessage[] = [{ kind: 'notKept' }, { kind: 'notKept' }]
  for (const message of [...[1, 2, 3].flatMap(repair), ...others]) topic.send(encodeMessage(message))
  t.deepEqual(sent.splice(0), [...repair(1), ...others])
  for (const ack of acks) ack()
  t.deepEqual(sent, repair(3))
})
