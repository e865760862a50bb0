import test from 'ava'
import type { ReplicatedStore } from '../../../../lib/replication/model/record-store.js'
import { CompositeStore } from '../../../../lib/sessions/contract/composite-store.js'

// The oldest disks have records of members with random ids.
test('a record on every member is found, also if the id of its writer looks like that of a partition', t => {
  const key = `${'0'.repeat(28)}8001#1`
  const storeOf = (keys: readonly string[]): ReplicatedStore =>
    ({ has: (one: string) => keys.includes(one) }) as unknown as ReplicatedStore
  const isFound = (everywhere: readonly string[], placed: readonly string[]): boolean => {
    const store = new CompositeStore(storeOf(everywhere), () => undefined)
    store.attach(storeOf(placed), () => true)
    return store.has(key)
  }
  t.deepEqual([isFound([key], []), isFound([], [key]), isFound([], [])], [true, true, false])
})
