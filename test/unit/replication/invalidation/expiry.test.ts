import test from 'ava'
import { memberId } from '../../../../lib/channel/membership/member.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import { NO_WRITES } from '../../../../lib/replication/model/delta.js'
import { MAX_INACTIVE } from '../../../../lib/replication/model/record-store.js'
import { compareAccess } from '../../../../lib/replication/model/stamp.js'
import { Replica } from '../../../../lib/replication/replica.js'
import { loneReplica } from '../../../helpers/lone-replica.js'

const writes = NO_WRITES
const NOW_MS = 1_700_000_000_000
const ID = memberId(NOW_MS - 10, new Uint8Array(10).fill(1))
const PEER = memberId(NOW_MS - 5, new Uint8Array(10).fill(2))
const MEMBER = { id: PEER, name: 'b', host: '127.0.0.1', port: 4_000 }
/** Ten seconds of idleness, and the time by which announcements of uses may be late. */
const DUE_MS = 14_000

/**
 * Asks a member whether a record may expire that it used `idleMs` ago. The question names a use stamped `aheadMs`
 * later.
 */
function asked(idleMs: number, aheadMs: number): { later: boolean; isAbove: boolean; idleMs: number | undefined } {
  const { replica, sent, pass } = loneReplica(ID, NOW_MS)
  const { key } = replica.create(new Map([[MAX_INACTIVE, Buffer.from('10')]]))
  replica.memberAdded(MEMBER)
  pass(idleMs)
  const { access } = replica.inspect(key)!
  const judged = { ...access, wallMs: access.wallMs + aheadMs, ...(aheadMs > 0 && { origin: PEER }) }
  replica.receive({ kind: 'check', round: 1, entries: [{ key, access: judged }] }, PEER)
  const answer = sent.at(-1)
  if (answer?.kind !== 'checked') throw new Error('no answer')
  const isAbove = answer.later.every(entry => compareAccess(entry.access, judged) > 0)
  return { later: answer.later.length === 1, isAbove, idleMs: replica.idleMs(key) }
}

test('a member that used a record recently objects to its expiry, even if another use has a later stamp', t => {
  t.deepEqual(asked(5_000, 0), { later: true, isAbove: true, idleMs: 5_000 })
  t.deepEqual(asked(5_000, 8_000), { later: true, isAbove: true, idleMs: 5_000 })
  t.deepEqual(asked(9_900, 3_000), { later: true, isAbove: true, idleMs: 9_900 })
})

test('a member consents to an expiry if it did not use the record within the idle limit', t => {
  t.false(asked(10_000, 0).later)
  t.false(asked(10_000, 3_000).later)
})

test('a use stamped far ahead of the clock does not change the stamp of a record', t => {
  t.false(asked(1_000, 60_000).later)
})

/** What a member sends when a record is due. `befell` prepares its only peer. */
function due(befell: (replica: Replica) => void): { kinds: readonly string[]; answered: () => readonly string[] } {
  const { replica, sent, pass } = loneReplica(ID, NOW_MS)
  replica.create(new Map([[MAX_INACTIVE, Buffer.from('10')]]))
  befell(replica)
  pass(DUE_MS - 100)
  sent.length = 0
  pass(100)
  const answered = (): readonly string[] => {
    replica.receive(consent(sent[0]), PEER)
    return sent.map(kindOf)
  }
  return { kinds: sent.map(kindOf), answered }
}

function consent(question: ReplicationMessage | undefined): ReplicationMessage {
  if (question?.kind !== 'check') throw new Error('no question')
  return { kind: 'checked', round: question.round, later: [] }
}

function kindOf(message: ReplicationMessage): string {
  return message.kind === 'delta' ? message.delta.kind : message.kind
}

test('a member that was cut off and came back is asked before an expiry, although it has sent nothing since', t => {
  const { kinds, answered } = due(replica => {
    replica.memberAdded(MEMBER)
    replica.advertised(loneReplica(PEER, NOW_MS).replica.advertise(), PEER)
    replica.memberDisappeared(MEMBER)
    replica.memberAdded(MEMBER)
  })
  t.deepEqual(kinds, ['check'])
  t.deepEqual(answered(), ['check', 'expire'])
})

test('an answer that was under way for long is no consent, because the record may have been used since', t => {
  const { replica, sent, pass } = loneReplica(ID, NOW_MS)
  replica.create(new Map([[MAX_INACTIVE, Buffer.from('10')]]))
  replica.memberAdded(MEMBER)
  replica.advertised(loneReplica(PEER, NOW_MS).replica.advertise(), PEER)
  pass(DUE_MS)
  const questions = (): ReplicationMessage[] => sent.filter(({ kind }) => kind === 'check')
  const [first] = questions()
  pass(3_900)
  replica.receive(consent(first), PEER)
  t.false(sent.map(kindOf).includes('expire'))
  replica.receive(consent(questions().at(-1)), PEER)
  t.true(sent.map(kindOf).includes('expire'))
})

/**
 * Whether a member keeps a record that it used, when an expiry arrives. The expiry covers a use stamped 2 seconds later.
 * The member lets time pass after its use, or stalls.
 */
function kept(idleMs: number, stalledMs = 0): { kept: boolean; kinds: readonly string[] } {
  const { replica, sent, pass, stall } = loneReplica(ID, NOW_MS)
  const { key, stamp } = replica.create(new Map([[MAX_INACTIVE, Buffer.from('10')]]))
  // A write that came late is no use here.
  const later = { wallMs: stamp.wallMs + 2_000, counter: 0, origin: PEER }
  pass(idleMs)
  stall(stalledMs)
  replica.receive({ kind: 'delta', delta: { kind: 'write', key, stamp: { ...later, seq: 1 }, deps: [], writes } }, PEER)
  sent.length = 0
  const expiry = { ...later, wallMs: later.wallMs + 14_000, seq: 2 }
  replica.receive(
    { kind: 'delta', delta: { kind: 'expire', key, stamp: expiry, deps: [], writes, limit: later } },
    PEER,
  )
  return { kept: replica.has(key), kinds: sent.map(kindOf) }
}

test('a member keeps a record that it used recently, although the expiry covers a use with a later stamp', t => {
  t.deepEqual(kept(9_800), { kept: true, kinds: ['renew'] })
})

test('a record that a member did not use within the idle limit expires there, although a write came late', t => {
  t.deepEqual(kept(10_000), { kept: false, kinds: [] })
  t.deepEqual(kept(1_000, 60_000), { kept: false, kinds: [] }, 'others count the time of a stall as idle')
})

test('a member that is still joining is asked before an expiry, and answers', t => {
  const joiner: ReplicationMessage[] = []
  const joining = new Replica({
    id: PEER,
    send: (_to, message) => void joiner.push(message),
    monotonic: () => 0,
    clusterTime: () => NOW_MS,
    random: { uint32: () => 7 },
  })
  const { kinds } = due(replica => {
    replica.memberAdded(MEMBER)
    replica.advertised(joining.advertise(), PEER)
  })
  t.deepEqual(kinds, ['check'])
  joining.receive({ kind: 'check', round: 1, entries: [] }, ID)
  t.deepEqual(joiner.map(kindOf), ['checked'])
})

test('an expiry does not wait for a member that does not hold the scope', t => {
  t.deepEqual(due(replica => replica.memberAdded(MEMBER)).kinds, ['expire'])
})

test('an expiry waits for a new member that has sent nothing yet, but not for ever', t => {
  const { replica, sent, pass } = loneReplica(ID, NOW_MS)
  replica.create(new Map([[MAX_INACTIVE, Buffer.from('10')]]))
  pass(DUE_MS - 500)
  replica.memberAdded(MEMBER)
  pass(1_000)
  t.true(sent.some(message => message.kind === 'check'))
  t.false(sent.map(kindOf).includes('expire'))
  pass(4_000)
  t.true(sent.map(kindOf).includes('expire'))
})

test('after a stall a member answers no question about expiries until it has caught up', t => {
  const { replica, sent, stall } = loneReplica(ID, NOW_MS)
  const digest = { kind: 'digest', digest: [], members: [], ready: true } as const
  replica.memberAdded(MEMBER)
  replica.receive(digest, PEER)
  const isAnswered = (): boolean => {
    sent.length = 0
    replica.receive({ kind: 'check', round: 1, entries: [] }, PEER)
    return sent.some(({ kind }) => kind === 'checked')
  }
  t.true(isAnswered())
  stall(60_000)
  t.false(replica.fresh)
  const question = sent.findLast(message => message.kind === 'askDigest')
  replica.receive(digest, PEER)
  t.false(isAnswered(), 'the digest may have been sent before the stall')
  replica.receive({ ...digest, round: question?.round ?? 0 }, PEER)
  t.true(isAnswered())
})
