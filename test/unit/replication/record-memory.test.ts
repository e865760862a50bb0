import test from 'ava'
import { PerfectNetwork } from './perfect-network.js'

test('the estimate of memory follows writes, packing, state transfer, passivation and removal', t => {
  const network = new PerfectNetwork()
  const first = network.add({ unpackedRecordsMax: 10 })
  network.run(1_200)
  const keys = Array.from({ length: 100 }, () => first.create(new Map()).key)
  for (const key of keys) first.write(key, new Map([['x', new Uint8Array(10_000)]]))
  const second = network.add()
  network.run(1_000)
  for (const { memory } of [first, second]) t.true(memory.bytes > 1_000_000 && memory.bytes < 1_100_000)
  t.true(first.memory.objectBytes < 120_000)
  for (const key of keys) second.kept.records.passivate(key)
  t.true(second.memory.bytes < 30_000)
  for (const key of keys) first.forget(key)
  t.is(first.memory.bytes, 0)
})
