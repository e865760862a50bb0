import test from 'ava'
import { type Hash64, xor, ZERO_HASH } from '../../../../lib/base/collections/hash64.js'
import { BucketIndex, bucketOf } from '../../../../lib/replication/records/bucket-index.js'

test('the hashes of buckets match their records, however many records have changed', t => {
  const index = new BucketIndex(() => [])
  const records = Array.from({ length: 5_000 }, (_, n) => {
    const key = `${'a'.repeat(32)}#${n + 1}`
    const hash: Hash64 = { high: n + 1, low: 7 * n }
    return { key, bucket: bucketOf(key), hash, counted: undefined as Hash64 | undefined }
  })
  for (const { bucket, hash } of records) index.add(bucket, hash)
  for (const record of records) {
    index.changing(record)
    record.hash = { high: record.hash.high + 1_000_000, low: record.hash.low }
  }
  const { high, low } = records.reduce((sum, { hash }) => xor(sum, hash), ZERO_HASH)
  t.deepEqual(index.total, { high: high >>> 0, low: low >>> 0 })
})
