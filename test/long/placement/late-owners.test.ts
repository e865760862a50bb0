import test from 'ava'
import type { SendReceipt, TopicSendOptions } from '../../../lib/channel/topic.js'
import { OwnerWrite } from '../../../lib/storage/placement/owner-write.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

test('a member without a copy counts each confirmation that arrives within the timeout', async t => {
  const group = await EMBEDDED.find(({ name }) => name === 'servers')!.start(t)
  const [web] = group.web
  const slow = group.all.find(({ name }) => name === 's1')!
  const write = () => web.sessions.commit(web.sessions.create({ attributes: [['n', 1]], deferred: true }))!
  for (const delayMs of [100, 250, 320, 400, 550, 700, 900, 1_200]) {
    group.delay(slow, web, delayMs)
    await group.elapse(5_000)
    const startMs = group.nowMs()
    const receipts = await group.settled(Promise.all(Array.from({ length: 20 }, write)))
    const tookMs = group.nowMs() - startMs
    const short = receipts.filter(({ outcome }) => outcome !== 'met')
    const late = new Set(short.map(({ faulty }) => faulty.map(({ member }) => member.name).join()))
    t.deepEqual([...late], delayMs < 1_000 ? [] : ['s1'], `${delayMs} ms`)
    t.true(tookMs < Math.min(delayMs, 1_000) + 100, `${delayMs} ms: ${tookMs} ms`)
  }
})

test('a receipt names an owner that is still copying and does not respond', async t => {
  const group = await EMBEDDED[0]!.start(t)
  const clock = group.clockOf(group.web[0])
  const fault = { member: { id: 'copying' }, reason: 'timeout' }
  const send = (_: unknown, { to, timeoutMs }: TopicSendOptions, settled: (receipt: object) => void): unknown =>
    to![0] === 'copying'
      ? clock.setTimer(timeoutMs!, () => settled({ applied: 0, faulty: [fault] }))
      : clock.setTimer(2, () => settled({ applied: 1, faulty: [] }))
  const partitions = {
    topic: { send },
    hasOwners: true,
    owners: () => [{ id: 'complete' }, fault.member],
    opened: (id: string) => ({ isComplete: id === 'complete' }),
  } as never
  const write = new OwnerWrite({ clock, partitions }, 0, [new Uint8Array()], { ack: 'applied', copies: 1 }, () => {})
  const receipt = await group.settled(new Promise<SendReceipt>(resolve => write.start(resolve)))
  t.like(receipt, { outcome: 'short', faulty: [fault] })
})
