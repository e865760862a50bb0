/**
 * Batches for Keyv 6. It would pass namespaces on to a store with all its methods, `hasMany` included. But two Keyvs could then no longer
 * share a store, and the stored keys would change. So the store keeps its keys, and gets only what saves round trips.
 */
import type { EventEmitter } from 'node:events'
import { MessageTooLargeError } from '../../base/errors.js'
import { nextTurn } from '../../base/runtime/node-clock.js'
import { inSlices } from '../../state/sync/slices.js'

/** So many writes share a round trip. */
const BATCH_KEYS = 500
const SEPARATOR = '::'

interface Store extends Pick<EventEmitter, 'rawListeners'> {
  servesKeyv6: boolean
  set(key: string, value: unknown, ttl?: number): Promise<unknown>
  delete(key: string): Promise<boolean>
  iterator(): AsyncGenerator<[string, unknown], void>
}

/** Only Keyv 6 reads `capabilities`, before it looks for the methods of a store. Keyv 5 expects other results, and keeps those. */
export function serveKeyv6(prototype: Store): void {
  Object.defineProperty(prototype, 'capabilities', {
    get(this: Store): undefined {
      if (this !== prototype && !('setMany' in this))
        Object.assign(this, batchesOf(this), lenientSetOf(this), namespaceClearOf(this), { servesKeyv6: true })
    },
  })
}

/** Whether a key belongs to a namespace. As in `@keyv/redis`, each key with the separator does. */
export function hasNamespace(key: string): boolean {
  return key.includes(SEPARATOR)
}

function batchesOf(store: Store): object {
  return {
    setMany: (entries: readonly { key: string; value: unknown; ttl?: number }[]) =>
      resultsOf(entries, ({ key, value, ttl }) => store.set(key, value, ttl).then(result => result !== false)),
    deleteMany: (keys: readonly string[]) => resultsOf(keys, key => store.delete(key)),
  }
}

/**
 * Keyv 6 throws an error that has no listener, so one large page would fail its request. Its `set` returns false instead, and the
 * listeners still get the error. A direct call of the store is recognized by its value, and rejects.
 */
function lenientSetOf(store: Store): Pick<Store, 'set'> {
  const set = store.set.bind(store)
  return {
    set: (key, value, ttl) =>
      set(key, value, ttl).catch(error => {
        const isOfKeyv = typeof value === 'string' && value.startsWith('{"value":')
        if (!(error instanceof MessageTooLargeError && isOfKeyv)) throw error
        for (const listener of store.rawListeners('error')) {
          try {
            listener.call(store, error)
          } catch (thrown) {
            if (thrown !== error) throw thrown
          }
        }
        return false
      }),
  }
}

/** One failure does not stop the other calls. It is thrown at the end. */
async function resultsOf<T>(items: readonly T[], call: (item: T) => Promise<boolean>): Promise<boolean[]> {
  const results: Promise<boolean>[] = []
  await inSlices(items, item => results[results.push(call(item)) - 1]?.catch(() => {}), nextTurn, BATCH_KEYS)
  return await Promise.all(results)
}

/**
 * To clear a namespace, Keyv 6 lists its keys, and awaits one `delete` after the other. Only that loop passes a namespace, and never reads
 * a value. Its deletes then wait for the other members once in each batch, and at the last key.
 */
function namespaceClearOf(store: Store): Pick<Store, 'iterator' | 'delete'> {
  const [iterate, remove] = [store.iterator.bind(store), store.delete.bind(store)]
  /** By namespace: the keys that the loop has yet to delete, the next one last. */
  const loops = new Map<string, { readonly keys: string[]; readonly pending: Promise<boolean>[] }>()
  return {
    async *iterator(namespace?: string) {
      if (!namespace) {
        for await (const entry of iterate()) if (!hasNamespace(entry[0])) yield entry
        return
      }
      const keys: string[] = []
      let isClear = true
      for await (const [key, value] of iterate()) {
        if (key.startsWith(namespace + SEPARATOR) && isClear) keys.push(key)
        const get = (): unknown => {
          isClear = false
          return value
        }
        yield Object.defineProperty<[string, unknown]>([key, undefined], 1, { get })
      }
      if (isClear && keys.length > 0) loops.set(namespace, { keys: keys.reverse(), pending: [] })
    },
    async delete(key) {
      const [namespace = '', loop] = [...loops].find(([, { keys }]) => keys.at(-1) === key) ?? []
      if (loop === undefined) return await remove(key)
      const { keys, pending } = loop
      const removed = remove(keys.pop() as string)
      removed.catch(() => loops.delete(namespace))
      if (keys.length === 0) loops.delete(namespace)
      if (pending.push(removed) < BATCH_KEYS && keys.length > 0) return true
      await Promise.all([...pending.splice(0), new Promise<void>(nextTurn)])
      return await removed
    },
  }
}
