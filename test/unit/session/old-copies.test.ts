import test from 'ava'
import type { LoadOutcome } from '../../../lib/backend/session-backend.js'
import { SessionUnavailableError } from '../../../lib/errors.js'
import { DeltaManager } from '../../../lib/session/delta-manager.js'
import { CountingRandom, MemoryRecordStore } from '../../helpers/memory-record-store.js'
import { clockOfNow } from '../../helpers/session-managers.js'

/** A member that has copies of sessions. Others can say what became of them. */
function memberWithCopies() {
  const clock = clockOfNow()
  const store = new MemoryRecordStore(clock)
  const others: { answer: LoadOutcome } = { answer: 'here' }
  const home = { load: async () => others.answer, placedId: (id: string) => id, watch: () => {} }
  const sessions = new DeltaManager({ store, clock, random: new CountingRandom(1), onChange: store.onChange, home })
  sessions.start()
  return { clock, others, sessions }
}

test('a session that has ended elsewhere is not shown, although this member still has it', async t => {
  const { others, sessions } = memberWithCopies()
  const { id } = sessions.create({ id: 'one', attributes: [['user', 'ann']] })
  others.answer = 'gone'
  t.is(await sessions.load?.(id), 'current')
  t.is(sessions.find(id), undefined)
  others.answer = 'here'
  await sessions.load?.(id)
  t.is(sessions.find(id)?.get('user'), 'ann')
})

test('a session that nobody knows better can be read, unless it seems to have expired', async t => {
  const { clock, others, sessions } = memberWithCopies()
  const { id } = sessions.create({ maxInactiveInterval: 10, attributes: [['user', 'ann']] })
  others.answer = 'stale'
  t.is(await sessions.load?.(id), 'stale')
  t.true(sessions.find(id)?.isReadOnly)
  clock.nowMs += 11_000
  await t.throwsAsync(async () => sessions.load?.(id), { instanceOf: SessionUnavailableError })
})
