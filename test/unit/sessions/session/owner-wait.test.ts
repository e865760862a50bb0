import test from 'ava'
import { type OwnerWait, ownerWait, type WriteFacts } from '../../../../lib/sessions/session/owner-wait.js'

const USUAL: Omit<WriteFacts, 'kind'> = {
  ack: 'applied',
  copies: 1,
  ackTimeoutMs: 1_000,
  caches: 'tell',
  topology: 'replicated',
  copiesMax: undefined,
  holders: 3,
}
const BACKUP = { topology: 'partitioned', copiesMax: 1 } as const
const DATABASE = { topology: 'external' } as const

const owners = (timeoutMs: number): OwnerWait => ({ for: 'owners', timeoutMs })
const notice = (timeoutMs: number): OwnerWait => ({ for: 'notice', timeoutMs })
const [LONG, BRIEF, EXPIRY, NO] = [owners(1_000), owners(200), { for: 'expiry' }, undefined] as const

type Wait = OwnerWait | undefined

const TABLE: [title: string, facts: Partial<WriteFacts>, logout: Wait, unnamed: Wait, minor: Wait][] = [
  ['one member', { holders: 1 }, NO, NO, NO],
  ['two members', { holders: 2 }, NO, NO, NO],
  ['two members, no copy wanted', { holders: 2, copies: 0 }, LONG, LONG, NO],
  ['two members, a short timeout', { holders: 2, ackTimeoutMs: 999 }, LONG, LONG, NO],
  ['three members', {}, LONG, LONG, BRIEF],
  ['three members, no acknowledgement', { ack: 'none' }, NO, NO, NO],
  ['a primary and a backup', { ...BACKUP, holders: 2 }, NO, NO, NO],
  ['a partition that moves', { ...BACKUP, holders: 3 }, LONG, LONG, NO],
  ['two backups', { ...BACKUP, copiesMax: 2, holders: 3 }, LONG, LONG, BRIEF],
  ['no backup', { ...BACKUP, copiesMax: 0, holders: 1 }, NO, NO, NO],
  ['a partition without a backup that moves', { ...BACKUP, copiesMax: 0, holders: 2 }, LONG, LONG, NO],
  ['a database', { ...DATABASE, holders: 2 }, notice(1_000), notice(200), notice(200)],
  ['a database, no acknowledgement', { ...DATABASE, ack: 'none' }, NO, NO, NO],
  ['a database that the client reads directly', { ...DATABASE, caches: 'ignore' }, NO, NO, NO],
  ['a database, no other member', { ...DATABASE, holders: 1 }, NO, NO, NO],
  ['a database, unknown members', { ...DATABASE, holders: 1, caches: 'outlast' }, EXPIRY, EXPIRY, EXPIRY],
]

for (const [title, facts, ...waits] of TABLE) {
  test(`the wait for owners with ${title}`, t => {
    const kinds = ['logout', 'unnamed', 'minor'] as const
    t.deepEqual(
      kinds.map(kind => ownerWait({ ...USUAL, ...facts, kind })),
      waits,
    )
  })
}
