import { Buffer } from 'node:buffer'
import test from 'ava'
import { DatabaseRecord } from '../../../../lib/integrations/database/database-record.js'
import type { Found } from '../../../../lib/integrations/database/session-database.js'

test('an answer that a later one has overtaken changes nothing', t => {
  const record = new DatabaseRecord('key', 'id', 0)
  const answer = (version: string): Found => ({
    kind: 'found',
    version,
    ttlMs: -1,
    writers: '',
    fields: new Map([['n', Buffer.from(version)]]),
    isComplete: true,
  })
  const [first, second] = [record.sent(1, 0), record.sent(1, 0)]
  record.confirm(answer('2'), second, false, 0)
  t.deepEqual(record.confirm(answer('1'), first, false, 0), [])
  t.is(String(record.attributes.get('n')), '2')
  record.confirm(answer('1'), record.sent(2, 0), false, 0)
  t.is(String(record.attributes.get('n')), '1', 'after a failover, the version can be lower')
})
