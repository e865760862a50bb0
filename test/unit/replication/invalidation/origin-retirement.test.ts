import test from 'ava'
import { type MemberId, memberId } from '../../../../lib/channel/membership/member.js'
import { LocalCopy } from '../../../../lib/replication/copy/local-copy.js'
import { Merger } from '../../../../lib/replication/copy/merger.js'
import { Peers, rememberDigest } from '../../../../lib/replication/copy/peers.js'
import { RepeatedRemovals } from '../../../../lib/replication/copy/repeated-removals.js'
import { OriginRetirement } from '../../../../lib/replication/invalidation/origin-retirement.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import { NO_WRITES } from '../../../../lib/replication/model/delta.js'
import { resolveReplicaOptions } from '../../../../lib/replication/model/options.js'
import { SeenSet } from '../../../../lib/replication/model/seen-set.js'

const START_MS = 1_700_000_000_000
const HOUR_MS = 3_600_000

/** A member, its one peer, and an earlier process of that peer that has ended. */
class Group {
  nowMs = 0
  readonly id = life(0)
  readonly old = life(1)
  readonly peer = life(2)
  readonly sent: ReplicationMessage[] = []
  readonly copy: LocalCopy
  readonly peers: Peers
  readonly retirement: OriginRetirement
  renewed = 0

  constructor(options: object = {}, runningWriter?: (origin: MemberId) => MemberId | undefined) {
    const env = {
      runningWriter,
      id: this.id,
      name: 'a',
      send: (_to: unknown, message: ReplicationMessage): void => void this.sent.push(message),
      monotonic: (): number => this.nowMs,
      clusterTime: (): number => START_MS + this.nowMs,
      random: { uint32: (): number => 7 },
    }
    const input = { retireOriginAfterMs: 24 * HOUR_MS, ...options }
    this.copy = new LocalCopy(env, resolveReplicaOptions(input), () => {})
    this.copy.ready = true
    this.peers = new Peers({ id: this.id, name: 'a' })
    this.retirement = new OriginRetirement(this.copy, this.peers, () => this.renewed++)
    this.peers.added(member(this.old), 0)
    this.peers.disappeared(this.old, false, 0)
    this.peers.added(member(this.peer), 0)
    this.copy.seen.add(this.id, 1)
    this.copy.seen.add(this.old, 1)
    this.agree()
  }

  /** The peer sends its digest. Default: it has seen the same as the member. */
  agree(digest = this.copy.seen.digest()): void {
    const peer = this.peers.get(this.peer)!
    rememberDigest(peer, digest)
    peer.origin = this.peer
    peer.membersHash = this.peers.hash
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms
    while (this.nowMs < untilMs) {
      this.nowMs += 60_000
      this.peers.forget(this.nowMs, HOUR_MS)
      const peer = this.peers.get(this.peer)
      if (peer?.present === true) peer.membersHash = this.peers.hash
      this.retirement.tick()
    }
  }

  get isClosed(): boolean {
    return this.copy.seen.isClosed(this.old)
  }
}

test('the origin of a replaced process is closed after retireOriginAfterMs, and no other origin is', t => {
  const group = new Group()
  group.pass(23 * HOUR_MS)
  t.false(group.isClosed)
  group.pass(2 * HOUR_MS)
  t.true(group.isClosed)
  t.is(group.copy.counters.originsClosed, 1)
  t.false(group.copy.seen.isClosed(group.peer))
  t.false(group.copy.seen.isClosed(group.id))
  t.deepEqual(group.retirement.ended(), [])
})

test('an origin is not closed while one of its records is held', t => {
  const group = new Group()
  const key = `${group.old}#2`
  const stamp = { wallMs: START_MS, counter: 0, origin: group.old, seq: 2 }
  const removals = new RepeatedRemovals(group.copy, group.peers, () => t.fail())
  const merger = new Merger(group.copy, () => {}, removals)
  t.is(merger.apply({ kind: 'create', key, stamp, deps: [], writes: NO_WRITES }, 'remote'), 'done')
  group.agree()
  group.pass(48 * HOUR_MS)
  t.false(group.isClosed)
  group.copy.remove(key, 'invalidated', 'remote')
  group.pass(2 * HOUR_MS)
  t.true(group.isClosed)
})

test('the origin of a process that only disappeared is not closed', t => {
  const group = new Group()
  const lost = life(3)
  group.peers.added({ ...member(lost), name: 'c' }, 0)
  group.copy.seen.add(lost, 1)
  group.agree()
  group.peers.disappeared(lost, false, 0)
  group.pass(72 * HOUR_MS)
  t.true(group.isClosed)
  t.false(group.copy.seen.isClosed(lost))
})

const UNSURE: readonly (readonly [string, (group: Group) => void])[] = [
  ['the peer is away', group => group.peers.disappeared(group.peer, false, group.nowMs)],
  ['the peer does not know of closed origins', group => void (group.peers.get(group.peer)!.origin = undefined)],
  ['the peer has seen more', group => group.agree(SeenSet.from([{ origin: group.old, base: 2, ranges: [] }]).digest())],
  ['the peer has seen less', group => group.agree([])],
  ['a delta was left out', group => void (group.copy.incomplete = true)],
]

for (const [what, change] of UNSURE) {
  test(`no origin is closed if ${what}`, t => {
    const group = new Group()
    change(group)
    group.pass(24.5 * HOUR_MS - (what === 'the peer is away' ? 24 * HOUR_MS : 0))
    t.false(group.isClosed)
  })
}

test('a member that has not told its origin is asked for it', t => {
  const group = new Group()
  group.peers.get(group.peer)!.origin = undefined
  group.pass(25 * HOUR_MS)
  t.true(group.sent.some(({ kind }) => kind === 'askDigest'))
})

test('closing a later origin does not close that of a process that disappeared and had written nothing', t => {
  const group = new Group()
  const idle = life(3)
  group.peers.added({ ...member(idle), name: 'c' }, 0)
  group.pass(20 * HOUR_MS)
  group.peers.disappeared(idle, false, group.nowMs)
  group.copy.seen.add(life(4), 1)
  group.agree()
  const newcomer = new Group()
  newcomer.nowMs = group.nowMs
  const { digest, open } = { digest: group.copy.seen.digest(), open: group.copy.seen.unwritten() }
  newcomer.retirement.inherit({ digest, open, ended: [{ origin: life(4), ageMs: 23 * HOUR_MS }] })
  group.retirement.inherit({ digest: [], ended: [{ origin: life(4), ageMs: 23 * HOUR_MS }] })
  newcomer.copy.seen.add(life(4), 1)
  newcomer.agree()
  for (const one of [group, newcomer]) {
    one.pass(6 * HOUR_MS)
    const { copy } = one
    t.true(copy.seen.isClosed(life(4)))
    t.false(copy.seen.isClosed(idle))
    t.false(copy.seen.has(idle, 1))
  }
})

test('origins without writes count towards originsMax', t => {
  const group = new Group({ originsMax: 4 })
  for (let n = 10; n < 20; n++) {
    group.peers.added({ ...member(life(n)), name: `n${n}` }, group.nowMs)
    group.retirement.tick()
    group.peers.disappeared(life(n), false, group.nowMs)
    group.pass(60_000)
  }
  group.pass(2 * HOUR_MS)
  t.is(group.copy.seen.size, 2 + 4)
})

test('a new member counts the time for which other members have known that a process ended', t => {
  const group = new Group()
  const newcomer = new Group()
  group.pass(20 * HOUR_MS)
  newcomer.nowMs = group.nowMs
  newcomer.retirement.inherit({ digest: [], ended: group.retirement.ended() })
  newcomer.pass(5 * HOUR_MS)
  t.true(newcomer.isClosed)
})

test('above originsMax the origins of ended processes are closed at once, the oldest first', t => {
  const group = new Group({ originsMax: 4 })
  const lives = [10, 11, 12, 13].map(life)
  for (const [index, id] of lives.entries()) {
    group.nowMs = (index + 1) * 60_000
    if (index > 0) group.peers.disappeared(lives[index - 1]!, false, group.nowMs)
    group.peers.added({ ...member(id), name: 'd' }, group.nowMs)
    group.copy.seen.add(id, 1)
  }
  group.peers.disappeared(lives[3]!, true, group.nowMs)
  group.agree()
  group.pass(2 * HOUR_MS)
  t.is(group.copy.seen.size, 2 + 4)
  t.true(group.isClosed)
  t.true(group.copy.counters.originsOverflowed > 0)
  t.false(group.copy.seen.isClosed(lives[3]!))
})

/** Ten processes write and leave, one in each minute. */
function comeAndGo(group: Group, first: number): MemberId[] {
  return Array.from({ length: 10 }, (_, index) => {
    const id = life(first + index)
    group.peers.added({ ...member(id), name: id }, group.nowMs)
    group.copy.seen.add(id, 1)
    group.peers.disappeared(id, true, group.nowMs)
    group.agree()
    group.pass(60_000)
    return id
  })
}

test('an absent member keeps only those origins open that were in use while it was away', t => {
  const group = new Group({ originsMax: 4 })
  const before = comeAndGo(group, 10)
  group.peers.added({ ...member(life(20)), name: 'c' }, group.nowMs)
  group.pass(60_000)
  group.peers.disappeared(life(20), false, group.nowMs)
  const meanwhile = comeAndGo(group, 30)
  t.true(before.every(id => group.copy.seen.isClosed(id)))
  t.false([life(20), ...meanwhile].some(id => group.copy.seen.isClosed(id)))
})

test('the last origin of a running writer without a copy stays open', t => {
  const [earlier, last] = [life(3), life(4)]
  const group = new Group({ originsMax: 4 }, origin => ([earlier, last].includes(origin) ? 'web' : undefined))
  for (const origin of [earlier, last]) group.copy.seen.add(origin, 1)
  comeAndGo(group, 10)
  t.deepEqual([group.copy.seen.isClosed(earlier), group.copy.seen.isClosed(last)], [true, false])
})

test('a new member learns since when the origin of a forgotten process is out of use', t => {
  const [group, newcomer] = [new Group(), new Group()]
  for (const { copy } of [group, newcomer]) copy.seen.add(life(3), 1)
  group.pass(HOUR_MS)
  newcomer.nowMs = group.nowMs
  newcomer.retirement.inherit({ digest: [], lost: group.retirement.lost() })
  newcomer.pass(60_000)
  t.deepEqual(newcomer.retirement.lost()[0], { origin: life(3), ageMs: HOUR_MS })
})

test('an origin that another member closed is closed here after a state transfer', t => {
  const group = new Group()
  const other = SeenSet.from(group.copy.seen.digest())
  other.open(group.peer)
  other.close([group.old])
  t.false(group.retirement.met(other.digest()))
  t.false(group.isClosed)
  group.copy.seen.claim(other.digest())
  t.true(group.retirement.met(other.digest()))
  t.true(group.isClosed)
  t.is(group.renewed, 0)
  const stranger = new SeenSet()
  stranger.open(group.peer)
  stranger.open(group.id)
  stranger.close([life(3)])
  t.false(group.retirement.met(stranger.digest()))
  group.copy.seen.claim(stranger.digest())
  t.true(group.retirement.met(stranger.digest()))
})

test('a member whose own origin was closed writes under a later one', t => {
  const group = new Group()
  const other = new SeenSet()
  other.add(life(5), 1)
  other.close([life(5)])
  group.copy.issued = 9
  group.retirement.inherit({ digest: other.digest() })
  t.is(group.renewed, 1)
  t.not(group.copy.origin, group.id)
  t.is(group.copy.issued, 0)
  t.false(other.isClosed(group.copy.origin))
  group.retirement.inherit({ digest: other.digest() })
  t.is(group.renewed, 1)
})

test('a digest that closes origins of the future is ignored', t => {
  const group = new Group()
  const digest = Object.assign([], { closedBeforeMs: START_MS + HOUR_MS })
  t.true(group.retirement.met(digest))
  group.retirement.inherit({ digest })
  t.is(group.renewed, 0)
  t.is(group.copy.seen.closedBeforeMs, 0)
})

test('after a minute only the last 32 ended and the last 32 absent members are remembered', t => {
  const peers = new Peers({ id: life(0), name: 'a' })
  for (let i = 1; i <= 400; i++) {
    peers.added({ ...member(life(i)), name: `n${i}` }, i)
    peers.disappeared(life(i), i > 100, i)
  }
  peers.forget(60_000, HOUR_MS)
  t.is(peers.known(60_000).length, 400)
  peers.forget(61_000, HOUR_MS)
  t.is(peers.known(61_000).length, 64)
  t.deepEqual(
    [68, 69, 368, 369].map(n => peers.get(life(n))?.gone),
    [undefined, false, undefined, true],
  )
})

function life(n: number): MemberId {
  const random = new Uint8Array(10)
  random[8] = n >> 8
  random[9] = n & 255
  return memberId(START_MS - 5_000 + n, random)
}

function member(id: MemberId): { id: MemberId; name: string; host: string; port: number } {
  return { id, name: 'b', host: '127.0.0.1', port: 4_000 }
}
