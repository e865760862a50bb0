import { Buffer } from 'node:buffer'
import test from 'ava'
import { GridRecord } from '../../../../lib/backends/redis/grid-record.js'
import type { GridResponse } from '../../../../lib/backends/redis/link/grid-link.js'

test('an answer that a later one has overtaken changes nothing', t => {
  const record = new GridRecord('key', 'id', 0)
  const answer = (version: string): GridResponse =>
    ['all', version, '-1', '', 'n', version].map(text => Buffer.from(text))
  const [first, second] = [record.sent(1), record.sent(1)]
  record.confirm(answer('2'), second, false, 0)
  t.deepEqual(record.confirm(answer('1'), first, false, 0), [])
  t.is(String(record.attributes.get('n')), '2')
  record.confirm(answer('1'), record.sent(2), false, 0)
  t.is(String(record.attributes.get('n')), '1', 'after a failover, the version can be lower')
})
