import assert from 'node:assert/strict'
import test from 'ava'
import * as fc from 'fast-check'
import { StateGroup } from '../../helpers/state-group.js'

const NAMES = [
  'toJSON',
  '__keys__',
  'constructor',
  'prototype',
  'hasOwnProperty',
  'toString',
  'then',
  'length',
  'user',
  '0',
  '',
]
const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.string({ unit: 'binary', size: 'medium' }),
  fc.constantFrom('\ufeffa', '__proto_x'),
)
const objectOf = (entries: [string, string][]): string =>
  `{${entries.map(([name, json]) => `${JSON.stringify(name)}:${json}`)}}`

/** JSON texts without -0 and lone surrogates, and with only one of the two names that msgpackr confuses. */
function jsonWith(proto: '__proto__' | '__proto_'): fc.Arbitrary<string> {
  const name = fc.oneof({ arbitrary: fc.constantFrom(proto, ...NAMES), weight: 5 }, { arbitrary: text, weight: 1 })
  const scalar = fc.oneof(name, text, fc.integer(), fc.double(), fc.constantFrom(true, false, null))
  return fc.letrec<{ json: string }>(tie => ({
    json: fc.oneof(
      { maxDepth: 3 },
      scalar.map(value => JSON.stringify(value)),
      fc.array(tie('json'), { maxLength: 4 }).map(items => `[${items}]`),
      fc.array(fc.tuple(name, tie('json'))).map(objectOf),
      // msgpackr compiles a reader for a shape that repeats.
      tie('json').map(item => `[${Array(5).fill(item)}]`),
    ),
  })).json
}

const EXAMPLES = [
  '{"user":1,"__keys__":1}',
  '{"user":1,"__keys__":1,"constructor":1,"prototype":1,"__proto__":1,"marker":1}',
  '{"constructor":1,"toJSON":{"constructor":null,"toJSON":"a"}}',
  '{"__proto__":"__proto_x"}',
  '[1e999,-1e999,9007199254740993]',
  `${'{"a":['.repeat(100)}${']}'.repeat(100)}`,
  objectOf(Array.from({ length: 300 }, (_, at) => [`key${at}`, `{"shape${at}":{"__proto_":{"shape${at}":1}}}`])),
]

test('any result of JSON.parse survives a session, a map and publish, and affects no later value', async t => {
  const group = new StateGroup({ open: cluster => [cluster.map('values'), cluster.pubsub('values')] })
  const [a, b] = await group.inOrder('a', 'b')
  const received: unknown[] = []
  b.pubsub('values').subscribe('value', value => void received.push(value))
  await group.run(2_000)
  const builtIns = () => [Object, Array].flatMap(type => [Reflect.ownKeys(type), Reflect.ownKeys(type.prototype)])
  const before = builtIns()

  async function check(json: string): Promise<void> {
    const { id } = a.sessions.create({ attributes: [['value', JSON.parse(json)]] })
    a.map('values').set('value', JSON.parse(json))
    a.pubsub('values').publish('value', JSON.parse(json))
    await group.runUntil(() => received.length > 0 && b.sessions.find(id) !== undefined, { within: 5_000 })
    await group.run(100)
    const stored = [a, b].flatMap(member => [member.sessions.find(id)?.get('value'), member.map('values').get('value')])
    for (const value of [...stored, received.pop()]) assert.equal(exactly(value), exactly(JSON.parse(json)))
  }

  const property = fc.property(fc.oneof(jsonWith('__proto__'), jsonWith('__proto_')), async json => {
    await check(json)
    await check('{"user":"ann"}')
    assert.deepEqual(builtIns(), before)
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 500, examples: EXAMPLES.map(json => [json]) }))
})

/** Unlike a deep comparison, this sees the order of keys, and is not misled by a key named `constructor`. */
function exactly(root: unknown): string {
  return JSON.stringify(root, (_name, value) => {
    if (typeof value !== 'object' || value === null) return `${typeof value} ${value}`
    assert.equal(Object.getPrototypeOf(value), Array.isArray(value) ? Array.prototype : Object.prototype)
    return value
  })
}
