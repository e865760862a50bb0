import test from 'ava'
import * as fc from 'fast-check'
import type { Member } from '../../../lib/channel/membership/member.js'
import { SendTracker } from '../../../lib/channel/send-tracker.js'
import type { SendReceipt } from '../../../lib/channel/topic.js'
import type { MemberOutcome } from '../../../lib/channel/transport/types.js'

const members: readonly Member[] = ['a', 'b', 'c'].map(name => ({ id: name, name, host: 'h', port: 1 }))
const [a, b, c] = members as [Member, Member, Member]

function track(
  to: readonly Member[],
  ack: 'received' | 'applied',
  copies: number | 'all',
): [SendTracker, SendReceipt[]] {
  const receipts: SendReceipt[] = []
  return [new SendTracker(to, ack, copies, receipt => receipts.push(receipt)), receipts]
}

test('met as soon as the copies are there', t => {
  const [tracker, receipts] = track(members, 'applied', 2)
  tracker.outcome(a, 'received')
  tracker.outcome(a, 'applied')
  t.deepEqual(receipts, [])
  tracker.outcome(b, 'applied')
  t.deepEqual(receipts, [{ outcome: 'met', wanted: 2, received: 2, applied: 2, faulty: [] }])
  tracker.outcome(c, 'rejected')
  tracker.timeout()
  t.is(receipts.length, 1)
})

test('nobody there, or fewer than asked for, is short at once', t => {
  t.like(track([], 'received', 'all')[1][0], { outcome: 'short', wanted: 1 })
  t.like(track([a], 'received', 2)[1][0], { outcome: 'short', wanted: 2 })
  t.like(track([], 'received', 0)[1][0], { outcome: 'met', wanted: 0 })
})

test('some copies are short as soon as they can no longer be met; the faulty are named', t => {
  const [tracker, receipts] = track(members, 'applied', 2)
  tracker.outcome(a, 'disappeared')
  tracker.outcome(b, 'deferred')
  t.like(receipts, [{ outcome: 'short', wanted: 2, received: 1, applied: 0, faulty: [{ member: a }, { member: b }] }])
})

for (const copies of ['all', 3] as const) {
  for (const [end, applied, late] of [
    [(tracker: SendTracker) => tracker.outcome(c, 'applied'), 2, false],
    [(tracker: SendTracker) => tracker.silent(c.id), 1, true],
    [(tracker: SendTracker) => tracker.timeout(), 1, true],
  ] as const) {
    test(`${copies} copies wait for the others after a failure, until ${String(end).replace(/.*=> /, '')}`, t => {
      const [tracker, receipts] = track(members, 'applied', copies)
      tracker.outcome(b, 'deferred')
      tracker.outcome(a, 'applied')
      t.deepEqual(receipts, [])
      end(tracker)
      const faulty = [{ member: b, reason: 'deferred' }, ...(late ? [{ member: c, reason: 'timeout' }] : [])]
      t.deepEqual(receipts, [{ outcome: 'short', wanted: 3, received: applied + 1, applied, faulty }])
    })
  }
}

test('received does not count as applied, and silence is unknown', t => {
  const [tracker, receipts] = track([a, b], 'applied', 'all')
  tracker.outcome(a, 'received')
  tracker.outcome(b, 'applied')
  tracker.timeout()
  t.deepEqual(receipts, [
    { outcome: 'unknown', wanted: 2, received: 2, applied: 1, faulty: [{ member: a, reason: 'timeout' }] },
  ])
})

test('property: one receipt, and met only with enough distinct acknowledgements', async t => {
  const word = fc.tuple(
    fc.constantFrom(...members),
    fc.constantFrom<MemberOutcome>('received', 'applied', 'rejected', 'deferred', 'disappeared', 'queue-full'),
  )
  const copies = fc.oneof(fc.constant('all' as const), fc.nat(4))
  await fc.assert(
    fc.property(fc.array(word), copies, fc.constantFrom('received', 'applied'), (words, wanted, ack) => {
      const [tracker, receipts] = track(members, ack, wanted)
      const heard = new Set<Member>()
      for (const [member, outcome] of words) {
        if (outcome === 'applied' || (ack === 'received' && !['disappeared', 'queue-full'].includes(outcome)))
          heard.add(member)
        tracker.outcome(member, outcome)
      }
      tracker.timeout()
      if (receipts.length !== 1) throw new Error('not one receipt')
      const [receipt] = receipts as [SendReceipt]
      if (receipt.outcome === 'met' && heard.size < receipt.wanted) throw new Error('met without evidence')
    }),
  )
  t.pass()
})

test('a silent member is not waited for once the others have answered, and counts if it answers all the same', t => {
  const [tracker, receipts] = track(members, 'applied', 'all')
  tracker.silent(a.id)
  tracker.outcome(b, 'applied')
  t.deepEqual(receipts, [])
  tracker.outcome(c, 'applied')
  t.like(receipts[0], { outcome: 'unknown', applied: 2, faulty: [{ member: a, reason: 'timeout' }] })

  const [other, told] = track([a, b], 'applied', 1)
  other.silent(a.id)
  other.outcome(a, 'applied')
  t.like(told[0], { outcome: 'met', applied: 1 })
})
