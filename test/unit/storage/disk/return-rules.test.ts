import test from 'ava'
import type { KnownMember } from '../../../../lib/replication/messages/messages.js'
import type { HostReport } from '../../../../lib/replication/other-hosts.js'
import {
  judgeReturn,
  type ReturnEvidence,
  type Returning,
  type ReturnVerdict,
} from '../../../../lib/storage/disk/return-rules.js'

const DAY_MS = 86_400_000
const OPTIONS = { awaitMembersMs: 10_000, startupClearAfterMs: DAY_MS }
const NOW_MS = 10 * DAY_MS
const AT_MS = 7 * DAY_MS

const host = (name: string): KnownMember => ({ id: name, name, awayMs: 0, gone: false })

const FIRST: Returning = { atMs: AT_MS, isOld: false, hasLeftFirst: true, hasWrites: true, others: [host('b')] }
const CRASHED: Returning = { ...FIRST, isOld: true, hasLeftFirst: false }
const LAST: Returning = { ...CRASHED, others: [] }

const running = (history: Partial<HostReport['history']>): Pick<ReturnEvidence, 'reports'> => ({
  reports: [
    {
      name: 'b',
      history: { hasWrites: false, hasMetWriter: true, remembersWriter: false, beganAtMs: NOW_MS, ...history },
    },
  ],
})
const back = (laterMs: number, folder?: string): Pick<ReturnEvidence, 'reports'> => ({
  reports: [{ name: 'b', folder, unusedAtMs: AT_MS + laterMs }],
})
const waited = (waitedMs: number): Partial<ReturnEvidence> => ({ waitedMs })
const resumed = (laterMs: number, agoMs = 0, hasMetWriter = true): HostReport => ({
  ...running({ hasWrites: true, hasMetWriter }).reports[0]!,
  pause: { fromMs: AT_MS + laterMs, untilMs: NOW_MS - agoMs },
})
const STARTING = { reports: [{ name: 'b' }] }
const READING = { reports: [{ name: 'b', isReading: true }] }

const TABLE: [string, Returning, Partial<ReturnEvidence>, ReturnVerdict][] = [
  ['left first, within awaitMembersMs', FIRST, waited(9_999), 'wait'],
  ['left first, after awaitMembersMs', FIRST, waited(10_000), 'set aside'],
  ['left first, while the newer host starts', FIRST, { ...STARTING, ...waited(59_000) }, 'wait'],
  ['left first, while the start of the newer host hangs', FIRST, { ...STARTING, ...waited(60_000) }, 'set aside'],
  [
    'left first, while one of two newer hosts starts',
    { ...FIRST, others: [host('b'), host('c')] },
    { ...STARTING, ...waited(10_000) },
    'set aside',
  ],
  [
    'left first and old, while the newer host starts',
    { ...FIRST, isOld: true },
    { ...STARTING, ...waited(10_000) },
    'set aside',
  ],
  ['left first, when a host that left later has waited too', FIRST, { ...back(1), ...waited(10_000) }, 'set aside'],
  ['left first, beside a member with its writes', FIRST, running({ hasWrites: true }), 'use'],
  ['left first, beside a member that remembers it', FIRST, running({ remembersWriter: true }), 'use'],
  ['left first, beside a member that began empty', { ...FIRST, others: [host('c')] }, running({}), 'wait'],
  ['left first, beside the newer host without its database', FIRST, running({}), 'use'],
  ['left first and old, beside the same', { ...FIRST, isOld: true }, running({}), 'wait'],
  [
    'left first, beside two processes of a host that has set newer sessions aside',
    FIRST,
    { reports: [...running({}).reports, ...back(1).reports] },
    'wait',
  ],
  ['left first without any write, beside any member', { ...FIRST, hasWrites: false }, running({}), 'use'],
  ['left first, beside an older backup', FIRST, back(-1), 'use'],
  ['left first, beside a host that left later and waits too', FIRST, back(1), 'wait'],
  ['left first, beside another folder', { ...FIRST, others: [{ ...host('b'), folder: 'x' }] }, back(-1, 'y'), 'wait'],
  ['old, beside a member that has forgotten it', LAST, running({ hasWrites: true }), 'discard'],
  ['old, beside a member that remembers it', LAST, running({ hasWrites: true, remembersWriter: true }), 'use'],
  ['old, beside a group that began empty two days ago', LAST, running({ beganAtMs: NOW_MS - 2 * DAY_MS }), 'discard'],
  ['old, beside a group that began empty today', LAST, { ...running({}), ...waited(2_000) }, 'use'],
  ['old, beside a member that has started from an older folder', LAST, { reports: [resumed(-1)] }, 'use'],
  ['old, beside one that did so two days ago', LAST, { reports: [resumed(-1, 2 * DAY_MS)] }, 'discard'],
  ['old, beside members from an older and a newer folder', LAST, { reports: [resumed(-1), resumed(1)] }, 'discard'],
  ['old, beside a member from a newer folder that has never met it', LAST, { reports: [resumed(1, 0, false)] }, 'use'],
  ['old and last, before it has listened', LAST, waited(1_000), 'wait'],
  ['crashed, alone', CRASHED, waited(10_000), 'set aside'],
  ['crashed, while the other host reads', CRASHED, { ...READING, ...waited(59_000) }, 'wait'],
  ['crashed, while the read of the other host hangs', CRASHED, { ...READING, ...waited(60_000) }, 'set aside'],
  ['crashed together with the other host', CRASHED, back(60_000), 'use'],
  ['crashed long before the other host', CRASHED, back(600_000), 'wait'],
]

for (const [title, returning, evidence, verdict] of TABLE) {
  test(`a folder that returns: ${title}: ${verdict}`, t => {
    t.is(judgeReturn(returning, { reports: [], nowMs: NOW_MS, waitedMs: 0, ...evidence }, OPTIONS), verdict)
  })
}
