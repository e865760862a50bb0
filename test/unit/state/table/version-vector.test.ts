import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { VersionVector } from '../../../../lib/state/table/version-vector.js'

const ORIGINS = ['1', '2', '3'].map(digit => digit.repeat(32))
const ALL = ORIGINS.flatMap(origin => Array.from({ length: 12 }, (_, at) => [origin, at + 1] as const))
const writes = fc.array(fc.constantFrom(...ALL), { maxLength: 40 })

function vectorOf(some: typeof ALL): VersionVector {
  const vector = new VersionVector()
  for (const [origin, seq] of some) vector.add(origin, seq)
  return vector
}

test('a version vector behaves like a Set of writes', async t => {
  const property = fc.property(writes, writes, fc.nat(12), (mine, theirs, limit) => {
    const [vector, other] = [vectorOf(mine), VersionVector.from(vectorOf(theirs).toPlain())]
    const listed = (one: VersionVector): typeof ALL => ALL.filter(([origin, seq]) => one.has(origin, seq))
    assert.equal(
      vector.covers(other),
      theirs.every(write => mine.includes(write)),
    )
    assert.deepEqual(
      listed(vector.upTo(new Map([[ORIGINS[0]!, limit]]))),
      ALL.filter(write => mine.includes(write) && write[0] === ORIGINS[0] && write[1] <= limit),
    )
    vector.claim(other)
    const both = ALL.filter(write => mine.includes(write) || theirs.includes(write))
    assert.deepEqual([listed(vector), vector.hash], [both, vectorOf(both).hash])
  })
  await t.notThrowsAsync(fc.assert(property))
})

test('a malformed vector is refused', t => {
  const [id] = ORIGINS
  const entries = [
    [id, []],
    [id, [1]],
    [id, [0, 1]],
    [id, [2, 1]],
    [id, [1, 2, 3, 4]],
    [id, [1, 2 ** 31]],
    ['x', [1, 1]],
    7,
  ]
  for (const plain of [null, [], ['', id, []], [ORIGINS[1], id, []], ...entries.map(entry => ['', '', [entry]])])
    t.throws(() => VersionVector.from(plain), { code: 'PROTOCOL' }, JSON.stringify(plain))
})
