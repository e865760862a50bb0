import test from 'ava'
import type { ReplicatedStore } from '../../../../lib/replication/model/record-store.js'
import { CompositeStore } from '../../../../lib/sessions/contract/composite-store.js'

test('a record on every member is found, also if the id of its writer looks like that of a partition', t => {
  const writer = `${'0'.repeat(28)}8001`
  const key = `${writer}#1`
  const storeOf = (keys: readonly string[]): ReplicatedStore =>
    ({
      has: (one: string) => keys.includes(one),
      seen: () => false,
      present: (origin: string) => keys.some(one => one.startsWith(origin)),
    }) as unknown as ReplicatedStore
  const find = (everywhere: readonly string[], placed: readonly string[]): [boolean, boolean] => {
    const store = new CompositeStore(storeOf(everywhere), () => undefined)
    store.attach(storeOf(placed), () => true)
    return [store.has(key), store.seen(writer, 2)]
  }
  t.deepEqual(find([key], []), [true, false])
  t.deepEqual(find([], [key]), [true, true])
})
