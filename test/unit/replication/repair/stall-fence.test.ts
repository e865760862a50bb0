import test from 'ava'
import { decodeMessage, encodeMessage } from '../../../../lib/replication/messages/message-codec.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import type { Digest, SeenSet } from '../../../../lib/replication/model/seen-set.js'
import { StallFence } from '../../../../lib/replication/repair/stall-fence.js'
import { LoneCopy } from '../lone-copy.js'

const TICK_MS = 100
const LIMIT_MS = 1_000
const TIMEOUT_MS = 3_000

/** A fence with a clock, other members, and a list of the questions it asked. */
class Bench {
  /** How far the wall clock is ahead of the monotonic one. */
  wallAheadMs = 1_000_000
  opened = 0
  readonly lone: LoneCopy
  readonly fence: StallFence

  constructor(present: readonly string[] = ['b', 'c']) {
    const options = { tickMs: TICK_MS, stallFenceMs: LIMIT_MS, stallFenceTimeoutMs: TIMEOUT_MS }
    this.lone = new LoneCopy(present, options, { wall: () => this.lone.nowMs + this.wallAheadMs })
    const folder = { awaitsTakeover: false, mergeJournals() {} }
    this.fence = new StallFence(this.lone.copy, this.lone.peers, folder, () => this.opened++)
  }

  get seen(): SeenSet {
    return this.lone.copy.seen
  }

  get asked(): { to: readonly string[]; round: number }[] {
    return this.lone.sent.flatMap(({ to, message }) =>
      message.kind === 'askDigest' ? [{ to, round: message.round ?? 0 }] : [],
    )
  }

  get round(): number {
    return this.asked.at(-1)?.round ?? 0
  }

  /** The process stalls for this long. Returns the result of the first call afterwards. */
  sleep(ms: number): number {
    this.lone.nowMs += ms
    return this.fence.stall()
  }

  /** Runs ticks for this long. */
  run(ms: number): void {
    for (const endMs = this.lone.nowMs + ms; this.lone.nowMs < endMs;) {
      this.lone.nowMs += TICK_MS
      this.fence.stall()
      this.fence.tick()
    }
  }

  answer(from: string, base: number, more: { round?: number; ready?: boolean; fenced?: boolean } = {}): void {
    const digest: Digest = base === 0 ? [] : [{ origin: 'c', base, ranges: [] }]
    this.fence.responded(from, { kind: 'digest', digest, members: [], ready: true, round: this.round, ...more })
    this.fence.judge()
  }
}

test('a pause of exactly the limit is no stall, a longer one is', t => {
  const bench = new Bench()
  t.is(bench.sleep(LIMIT_MS), 0)
  t.false(bench.fence.up)
  t.is(bench.sleep(1), LIMIT_MS + 1 - TICK_MS)
  t.true(bench.fence.up)
  t.is(bench.fence.stall(), 0, 'a stall is reported once')
  t.deepEqual(bench.asked, [{ to: ['b', 'c'], round: 1 }], 'the members are asked at once')
})

test('a suspension that only the wall clock counted is a stall, a wall clock that is set back is not', t => {
  const bench = new Bench()
  bench.wallAheadMs += 12_000
  t.is(bench.fence.stall(), 12_000 - TICK_MS)
  bench.answer('b', 0)
  t.false(bench.fence.up)
  bench.wallAheadMs -= 3_600_000
  t.is(bench.fence.stall(), 0)
  t.is(bench.sleep(TICK_MS + LIMIT_MS + 1), LIMIT_MS + 1, 'a wall clock that was set back does not hide a stall')
})

test('the fence opens as soon as this copy has everything that one up-to-date member has', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  bench.answer('b', 7)
  t.true(bench.fence.up)
  bench.seen.addRange('c', 1, 6)
  bench.fence.judge()
  t.true(bench.fence.up)
  bench.seen.add('c', 7)
  bench.fence.judge()
  t.false(bench.fence.up)
  t.is(bench.opened, 1)
  t.is(bench.fence.timeouts, 0)
})

test('a digest that was not requested after the stall does not open the fence', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  const before = bench.round
  bench.answer('b', 0, { round: before - 1 })
  bench.fence.responded('c', { kind: 'digest', digest: [], members: [], ready: true })
  bench.fence.judge()
  t.true(bench.fence.up)
  bench.sleep(12_000)
  bench.answer('b', 0, { round: before })
  t.true(bench.fence.up, 'an answer from the stall before does not count')
  bench.answer('b', 0)
  t.false(bench.fence.up)
})

test('members that do not answer are asked again in a new round, less and less often, until the time is up', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  bench.run(200)
  bench.answer('b', 9)
  bench.run(100)
  t.deepEqual(
    bench.asked.map(({ to, round }) => `${round} ${to.join()}`),
    ['1 b,c', '2 b,c', '3 c'],
  )
  bench.run(TIMEOUT_MS - 400)
  t.is(bench.round, 5, 'members that answer late have too much to do already')
  t.true(bench.fence.up)
  bench.run(100)
  t.false(bench.fence.up)
  t.is(bench.fence.timeouts, 1)
  t.is(bench.fence.fencedMs, TIMEOUT_MS)
  t.is(bench.opened, 1)
})

test('the digest of a member that stalled itself opens the fence only if all members did', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  bench.answer('b', 0, { fenced: true })
  t.true(bench.fence.up)
  bench.answer('c', 3, { fenced: true })
  t.true(bench.fence.up, 'this copy still lacks what they have')
  bench.seen.addRange('c', 1, 3)
  bench.fence.judge()
  t.false(bench.fence.up)
})

test('the digest of a joining member opens the fence only if no other member is present', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  bench.answer('b', 9, { ready: false })
  t.true(bench.fence.up)
  bench.lone.remove('c')
  bench.fence.memberDisappeared('c')
  t.false(bench.fence.up)
})

test('the fence opens at once if no other member is present, or when the last one leaves', t => {
  const alone = new Bench([])
  t.true(alone.sleep(12_000) > 0)
  t.false(alone.fence.up)
  t.is(alone.fence.epoch, 0)
  const left = new Bench(['b'])
  left.sleep(12_000)
  left.lone.remove('b')
  left.fence.memberDisappeared('b')
  t.false(left.fence.up)
})

test('a member that arrives while the fence is closed is asked at once', t => {
  const bench = new Bench()
  bench.sleep(12_000)
  bench.lone.add('d')
  bench.fence.memberAdded('d')
  t.deepEqual(bench.asked.at(-1), { to: ['d'], round: 1 })
  bench.answer('d', 0)
  t.false(bench.fence.up)
})

test('the epoch changes only after a stall in which other members changed something', t => {
  const bench = new Bench()
  bench.run(10_000)
  bench.fence.changed()
  bench.sleep(12_000)
  bench.answer('b', 0)
  t.is(bench.fence.epoch, 0)
  bench.sleep(12_000)
  bench.fence.changed()
  t.is(bench.fence.epoch, 0)
  bench.answer('b', 0)
  t.is(bench.fence.epoch, 1)
  bench.fence.changed()
  bench.run(10_000)
  t.is(bench.fence.epoch, 1)
  bench.sleep(12_000)
  bench.run(TIMEOUT_MS)
  t.is(bench.fence.epoch, 2, 'after a time-out, changes may have been missed')
})

test('after a state transfer the fence opens once this copy has what all members had at first', t => {
  const bench = new Bench()
  bench.fence.joined()
  bench.answer('b', 0)
  t.true(bench.fence.up, 'an acknowledged write may be on the other member only')
  bench.answer('c', 3)
  bench.answer('c', 9)
  bench.run(300)
  t.deepEqual(bench.asked.at(-1)?.to, ['c'], 'its digest shows which deltas to fetch')
  t.true(bench.fence.up)
  bench.seen.addRange('c', 1, 3)
  bench.fence.judge()
  t.false(bench.fence.up)
  t.is(bench.fence.fencedMs, 0, 'no request waited')
  bench.sleep(12_000)
  bench.answer('b', 0)
  t.false(bench.fence.up, 'after a stall one member is enough')
})

test('a joining member that is behind waits while changes arrive, for twelve time-outs at most', t => {
  for (const [changingMs, openMs] of [
    [20_000, 20_000 + TIMEOUT_MS],
    [35_000, 12 * TIMEOUT_MS],
  ] as const) {
    const bench = new Bench()
    bench.fence.joined()
    bench.answer('b', 0)
    bench.answer('c', 3)
    for (let ms = 0; ms < changingMs; ms += 1_000) {
      bench.run(1_000)
      bench.fence.changed()
    }
    bench.run(openMs - changingMs - 100)
    t.true(bench.fence.up)
    bench.run(100)
    t.false(bench.fence.up)
  }
})

test('questions and answers with a round can be encoded and decoded', t => {
  const digest: Digest = [{ origin: '00112233445566778899aabbccddeeff', base: 3, ranges: [[5, 6]] }]
  const messages: ReplicationMessage[] = [
    { kind: 'askDigest', round: 7 },
    { kind: 'digest', digest, members: [], ready: true, round: 2 ** 40, fenced: true },
    { kind: 'digest', digest, members: [], ready: false, round: 1, fenced: false },
  ]
  for (const message of messages) t.deepEqual(decodeMessage(encodeMessage(message)), message)
})

test('an answer contains its round and tells whether this member is fenced', t => {
  const bench = new Bench()
  const digest = { kind: 'digest', digest: [], members: [], ready: true } as const
  t.deepEqual(bench.fence.respond('peer', digest, undefined), digest)
  t.deepEqual(bench.fence.respond('peer', digest, 4), { ...digest, round: 4, fenced: false })
  bench.sleep(12_000)
  t.deepEqual(bench.fence.respond('peer', digest, 4), { ...digest, round: 4, fenced: true })
})
