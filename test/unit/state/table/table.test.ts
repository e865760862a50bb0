import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { ORIGINS_MAX } from '../../../../lib/state/table/origins.js'
import { Donation, Intake } from '../../../../lib/state/table/transfer.js'
import { DAY_MS, TextTable } from './tables.js'

const START_MS = 1_750_000_000_000
const key = fc.constantFrom('', 'a', 'b', 'ü', '😀', 'long '.repeat(300))
/** A few values are so large that a donation needs several chunks. */
const padding = fc.oneof({ weight: 5, arbitrary: fc.nat(100) }, { weight: 1, arbitrary: fc.constant(50_000) })
const set = fc.record({ kind: fc.constant('set'), key, padding, ttlMs: fc.constantFrom(Infinity, 1, 150, 5_000) })
const change = fc.oneof(
  { weight: 5, arbitrary: set },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('delete'), key }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('wait'), ms: fc.constantFrom(1, 100, 6_000) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom('clear', 'evict', 'tidy', 'forget', 'forget') }) },
)

function tables(...names: string[]): { clock: { nowMs: number }; all: [TextTable, TextTable, TextTable] } {
  const clock = { nowMs: START_MS }
  return { clock, all: names.map(name => new TextTable(name, clock)) as never }
}

test('a table behaves like a Map with lifetimes, and its log and its events reproduce it', async t => {
  const property = fc.property(fc.array(change, { maxLength: 60, size: 'max' }), changes => {
    const { clock, all } = tables('writer', 'follower')
    const [writer, follower] = all
    /** In the order of the writes. */
    const plain = new Map<string, { value: string; endMs: number }>()
    for (const [at, step] of changes.entries()) {
      if (step.kind === 'set' || step.kind === 'delete') plain.delete(step.key)
      if (step.kind === 'set') {
        const entry = { value: `${at}`.padEnd(step.padding), endMs: clock.nowMs + step.ttlMs }
        plain.set(step.key, entry)
        writer.set(step.key, entry.value, entry.endMs)
      } else if (step.kind === 'delete') writer.delete(step.key)
      else if (step.kind === 'wait') clock.nowMs += step.ms
      else if (step.kind === 'clear') {
        plain.clear()
        writer.table.clear()
      } else if (step.kind === 'evict') {
        for (const [name, { endMs }] of plain) if (endMs <= clock.nowMs) writer.delete(name)
        for (const [name, { endMs }] of plain) if (endMs <= clock.nowMs) plain.delete(name)
        plain.delete([...plain.keys()][0] ?? '')
        writer.table.evict()
      } else writer.tidy(step.kind === 'forget')
      const live = [...plain].flatMap(([name, { value, endMs }]) =>
        endMs > clock.nowMs ? [[name, value] as const] : [],
      )
      assert.deepEqual([writer.content, writer.table.size], [new Map(live), live.length])
    }
    clock.nowMs += 6_000
    writer.tidy()
    follower.table.mergeLog(writer.takeLog())
    assert.deepEqual([writer.told, follower.content, follower.told], Array(3).fill(writer.content))
    assert.equal(follower.table.rows.checksum, writer.table.rows.checksum)
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 300 }))
})

test('copies converge after lost, late and repeated writes and interleaved pulls, and no value that was shown returns', async t => {
  const copy = fc.nat(2)
  const exchange = fc.record({
    kind: fc.constantFrom('send', 'deliver', 'deliver', 'pull', 'chunk', 'chunk'),
    other: fc.nat(20),
  })
  const steps = fc.array(fc.tuple(copy, fc.oneof(change, exchange)), { maxLength: 120, size: 'max' })
  const property = fc.property(steps, all => {
    const { clock, all: copies } = tables('a', 'b', 'c')
    const sent: Buffer[] = []
    const pulls = new Map<TextTable, Generator>()
    const gone = copies.map(() => new Set<string>())
    const check = (change: () => unknown): void => {
      const before = copies.map(one => [...one.content.values()])
      change()
      for (const [at, one] of copies.entries()) {
        const now = [...one.content.values()]
        for (const value of before[at]!) if (!now.includes(value)) gone[at]!.add(value)
        assert.ok(!now.some(value => gone[at]!.has(value)), 'a value has returned')
      }
    }
    for (const [number, [at, step]] of all.entries()) {
      const one = copies[at]!
      check(() => {
        if (step.kind === 'set') one.set(step.key, `${number}`.padEnd(step.padding), clock.nowMs + step.ttlMs)
        else if (step.kind === 'delete') one.delete(step.key)
        else if (step.kind === 'wait') clock.nowMs += step.ms
        else if (step.kind === 'evict') one.table.evict()
        else if (step.kind === 'send') sent.push(one.takeLog())
        else if (step.kind === 'deliver') one.table.mergeLog(sent.at(-1 - (step.other % 4)) ?? Buffer.alloc(0))
        else if (step.kind === 'pull' && !pulls.has(one))
          pulls.set(one, one.pulling(copies[(at + 1 + (step.other % 2)) % 3]!))
        else if (step.kind === 'chunk' && pulls.get(one)?.next().done) pulls.delete(one)
        // A tombstone outlasts a pull, except in a flood.
        else one.tidy(step.kind === 'forget' && !pulls.has(one))
      })
    }
    for (const pull of pulls.values()) check(() => [...pull])
    clock.nowMs += 6_000
    for (const one of copies) one.tidy()
    const pairs = copies.flatMap(one => copies.flatMap(other => (one === other ? [] : [[one, other] as const])))
    for (const [one, other] of [...pairs, ...pairs]) check(() => one.pull(other))
    // As `Repair` does, if the vectors are equal and the checksums are not.
    for (const [one, other] of [...pairs, ...pairs])
      if (one.table.rows.checksum !== other.table.rows.checksum) check(() => one.pull(other, true))
    for (const one of copies) {
      assert.deepEqual([one.content, one.told], [copies[0].content, copies[0].content])
      assert.deepEqual(one.table.seen.hash, copies[0].table.seen.hash)
    }
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 300 }))
})

for (const how of ['deleted', 'overwritten with a short lifetime'] as const) {
  test(`a copy that has missed that a key was ${how} drops it, also after the tombstone is forgotten`, t => {
    const { clock, all } = tables('a', 'b', 'c')
    const [a, b, c] = all
    a.set('gone', 'old')
    a.set('kept', 'old')
    for (const one of [b, c]) one.pull(a)
    if (how === 'deleted') a.delete('gone')
    else a.set('gone', 'new', clock.nowMs + 10)
    clock.nowMs += 1_000
    a.tidy(true)
    b.set('written meanwhile', 'new')
    t.deepEqual([a.pull(b), b.pull(a), c.pull(b)], [false, true, true], 'only those who missed it copy all rows')
    for (const one of all) t.deepEqual(Object.fromEntries(one.content), { kept: 'old', 'written meanwhile': 'new' })
  })
}

test('a delete beats only the values that its copy had', t => {
  const { clock, all } = tables('a', 'b')
  const [a, b] = all
  a.set('key', 'first')
  b.pull(a)
  clock.nowMs++
  b.set('key', 'second')
  clock.nowMs++
  a.delete('key')
  a.pull(b)
  b.pull(a)
  t.deepEqual([a.content.get('key'), b.content.get('key')], ['second', 'second'])
})

test('a write wins over a value from before the clock was set back', t => {
  const { clock, all } = tables('a', 'b')
  const [a, b] = all
  a.set('key', 'before')
  clock.nowMs -= DAY_MS
  b.pull(a)
  b.set('key', 'after')
  a.pull(b)
  t.is(a.content.get('key'), 'after')
})

test('a donation with a missing chunk supplies rows, but removes none and claims nothing', t => {
  const [a, b] = tables('a', 'b').all
  for (const name of ['x', 'y', 'z']) a.set(name, name.repeat(50_000))
  b.pull(a)
  a.set('new', 'value')
  const [donation, intake] = [new Donation(a.table), new Intake(b.table)]
  for (let chunk = donation.next(), isDone = false; !isDone; chunk = donation.next()) {
    if (chunk.index !== 1) intake.take(chunk)
    Array.from(intake.finish(chunk, 1))
    isDone = chunk.last !== undefined
  }
  t.deepEqual([b.content.size, b.table.seen.covers(a.table.seen)], [4, false])
})

test('each restart leaves one origin for two days at most, and its values stay', t => {
  const clock = { nowMs: START_MS }
  const [stays, away] = [new TextTable('stays', clock), new TextTable('away', clock)]
  for (let life = 0; life < 50; life++) {
    const process = new TextTable(`life ${life}`, clock)
    process.set(`key ${life}`, 'value')
    stays.table.mergeLog(process.takeLog())
    clock.nowMs += 1_000
  }
  away.pull(stays)
  t.is(stays.table.seen.size, 50)
  stays.delete('key 0')
  clock.nowMs += 2 * DAY_MS
  stays.tidy(true)
  stays.table.retireOrigins(true)
  t.is(stays.table.seen.size, 0)
  const joiner = new TextTable('joiner', clock)
  for (const one of [away, joiner]) {
    stays.pull(one)
    one.pull(stays)
    t.deepEqual([one.content.size, stays.content.size, one.table.seen.size], [49, 49, 0])
  }
  stays.set('later', 'value')
  joiner.pull(stays)
  t.is(joiner.content.get('later'), 'value')
})

test('a crash loop leaves a bounded number of origins, and a writer that stays loses nothing', t => {
  const clock = { nowMs: START_MS }
  const [stays, other] = [new TextTable('stays', clock), new TextTable('other', clock)]
  for (let life = 0; life < 2 * ORIGINS_MAX; life++) {
    const process = new TextTable(`life ${life}`, clock)
    process.set('key', `${life}`)
    stays.set('own', `${life}`)
    for (const log of [process.takeLog(), stays.takeLog()]) for (const one of [stays, other]) one.table.mergeLog(log)
    if (life % 50 === 0) for (const one of [stays, other]) one.table.retireOrigins(false)
    if (other.content.get('own') !== `${life}`) return t.fail(`a write is lost after ${life} restarts`)
    clock.nowMs += 1_000
  }
  t.true(other.table.seen.size <= ORIGINS_MAX + 50)
})

test('a member that ran alone for days does not remove the older keys of the group that it then meets', t => {
  const { clock, all } = tables('group', 'alone')
  const [group, alone] = all
  group.set('old', 'value')
  clock.nowMs += 10 * DAY_MS
  alone.set('own', 'value')
  clock.nowMs += 3 * DAY_MS
  for (const one of all) one.table.retireOrigins(true)
  group.pull(alone)
  alone.pull(group)
  t.deepEqual([group.content.has('old'), alone.content.has('old')], [true, true])
})
