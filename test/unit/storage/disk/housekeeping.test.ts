import test from 'ava'
import { MAX_INACTIVE } from '../../../../lib/replication/model/record-store.js'
import { PUBLIC_ID } from '../../../../lib/sessions/session/session.js'
import { Housekeeping, type HousekeepingLimits } from '../../../../lib/storage/disk/housekeeping.js'
import { type LoneReplica, loneReplica } from '../../../helpers/lone-replica.js'

const NO_LIMITS: HousekeepingLimits = {
  passivateAfterMs: 0,
  memoryMaxBytes: 0,
  passivationRatio: 0.2,
  removeAfterMs: 0,
}

/** A copy whose records are all on a disk, in a map. */
class Kept {
  readonly lone: LoneReplica = loneReplica('00000000000000000000000000000001', 1_700_000_000_000)
  readonly entries = new Map<string, Buffer>()
  readonly housekeeping: Housekeeping
  #nowMs = 0

  constructor(limits: Partial<HousekeepingLimits>) {
    const { kept } = this.lone.replica
    kept.readWith(key => this.entries.get(key)!)
    this.housekeeping = new Housekeeping({ ...NO_LIMITS, ...limits }, () => [
      { copy: kept, has: key => this.entries.has(key) },
    ])
  }

  create(bytes: number, seconds = '1800'): string {
    const { key } = this.lone.replica.create(
      new Map([
        [PUBLIC_ID, Buffer.from('id')],
        [MAX_INACTIVE, Buffer.from(seconds)],
        ['x', Buffer.alloc(bytes, 7)],
      ]),
    )
    this.entries.set(key, Buffer.from(this.lone.replica.kept.entry(key)!))
    return key
  }

  pass(ms: number): void {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs; this.#nowMs += 1_000) {
      this.lone.pass(1_000)
      this.housekeeping.tick(this.#nowMs)
    }
  }

  isPassivated(key: string): boolean {
    return this.lone.replica.kept.records.isPassivated(key)
  }
}

test('a session that nobody uses leaves the memory, and comes back whole when somebody asks for it', t => {
  const kept = new Kept({ passivateAfterMs: 10_000 })
  const [idle, used] = [kept.create(1_000), kept.create(1_000)]
  for (let i = 0; i < 15; i++) {
    kept.lone.replica.touch(used)
    kept.pass(1_000)
  }
  t.true(kept.isPassivated(idle))
  t.false(kept.isPassivated(used))
  t.true(Buffer.alloc(1_000, 7).equals(kept.lone.replica.attribute(idle, 'x')!))
  kept.lone.replica.write(idle, new Map([['y', Buffer.from('new')]]))
  t.false(kept.isPassivated(idle))
  t.deepEqual([...kept.lone.replica.attributes(idle)!.keys()].sort(), [MAX_INACTIVE, PUBLIC_ID, 'x', 'y'].sort())
})

test('a session that changed since it was written stays in memory', t => {
  const kept = new Kept({ passivateAfterMs: 10_000 })
  const key = kept.create(10)
  kept.entries.delete(key)
  kept.pass(20_000)
  t.false(kept.isPassivated(key))
})

test('above the limit for memory, the sessions leave first that were not used for longest', t => {
  const kept = new Kept({ memoryMaxBytes: 60_000 })
  const keys: string[] = []
  for (let i = 0; i < 10; i++) {
    keys.push(kept.create(10_000))
    kept.pass(1_000)
  }
  kept.pass(5_000)
  const resting = keys.filter(key => kept.isPassivated(key))
  t.deepEqual(resting, keys.slice(0, resting.length))
  t.true(kept.lone.replica.kept.memory.valueBytes <= 60_000)
  t.true(resting.length < 8)
})

test('the limit for memory also holds while many sessions are created', t => {
  const kept = new Kept({ memoryMaxBytes: 2_000_000 })
  let most = 0
  for (let second = 0; second < 30; second++) {
    for (let i = 0; i < 400; i++) kept.create(1_000)
    kept.pass(1_000)
    most = Math.max(most, kept.lone.replica.kept.memory.valueBytes)
  }
  t.true(most < 4_000_000, `${most} bytes of 12,000 sessions are in memory`)
})

test('only sessions without an idle limit end after removeAfterMs', t => {
  const kept = new Kept({ removeAfterMs: 3_600_000 })
  const [forEver, limited] = [kept.create(10, '0'), kept.create(10, '10000000')]
  const signOn = kept.lone.replica.create(new Map([['user', Buffer.from('ann')]])).key
  kept.pass(3_590_000)
  t.true(kept.lone.replica.has(forEver))
  kept.pass(30_000)
  t.deepEqual(
    [forEver, limited, signOn].map(key => kept.lone.replica.has(key)),
    [false, true, true],
  )
})

test('a session whose values cannot be read any more is taken from another member', t => {
  const kept = new Kept({})
  const key = kept.create(10)
  const { replica, sent } = kept.lone
  replica.memberAdded({ id: '2'.padStart(32, '0'), name: 'b', host: 'h', port: 1 })
  const flags = new Uint8Array(21)
  flags[0] = 1
  replica.advertised(flags, '2'.padStart(32, '0'))
  replica.kept.records.passivate(key)
  replica.kept.recover(key)
  t.deepEqual(sent.at(-1), { kind: 'fetch', key })
  t.is(replica.attribute(key, 'x'), undefined)
})
