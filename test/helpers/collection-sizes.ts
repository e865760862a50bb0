import { type Runtime, Session } from 'node:inspector'

/** Their items are data, not tables. */
const COLLECTION = /^(Map|Set|Array|KeyTable|HashIndex|RecordArena|QueueMap|BucketedMap|LRUCache)$/

/**
 * The size of each collection that can be reached from `root`, by its path. It also follows private fields, so it finds tables that no
 * test knows of. It does not enter objects whose class matches `skipped`.
 */
export function collectionSizes(root: object, skipped: RegExp): Map<string, number> {
  const inspector = new Session()
  const sizes = new Map<string, number>()
  const seen = new Set<object>([root])
  const queue: [string, object][] = [['', root]]
  inspector.connect()
  for (const [path, object] of queue) {
    const name = object.constructor?.name ?? ''
    if (skipped.test(name) || ArrayBuffer.isView(object)) continue
    if (name === 'ShardedMap') {
      const [[, shards]] = privateFields(inspector, object) as [[string, Map<string, unknown>[]]]
      sizes.set(path, shards.flatMap(shard => [...shard.keys()]).length)
      continue
    }
    if (COLLECTION.test(name)) {
      const { size, blocks, length } = object as Record<string, number>
      sizes.set(path, size ?? blocks ?? length!)
      continue
    }
    for (const [field, value] of [...Object.entries(object), ...privateFields(inspector, object)]) {
      if (typeof value !== 'object' || value === null || seen.has(value)) continue
      seen.add(value)
      queue.push([`${path}.${field}`, value])
    }
  }
  inspector.disconnect()
  return sizes
}

/** Within one thread, the inspector calls back at once. Objects pass to and from it through a global. */
function privateFields(inspector: Session, object: object): [string, unknown][] {
  const slot = globalThis as { inspected?: unknown }
  const fields: [string, unknown][] = []
  slot.inspected = object
  inspector.post('Runtime.evaluate', { expression: 'inspected' }, (_, { result: { objectId = '' } }) => {
    inspector.post('Runtime.getProperties', { objectId, ownProperties: true }, (_, properties) => {
      const { privateProperties = [] } = properties as { privateProperties?: Runtime.InternalPropertyDescriptor[] }
      for (const { name, value } of privateProperties) {
        if (value?.objectId === undefined) continue
        const functionDeclaration = 'function () { globalThis.inspected = this }'
        inspector.post('Runtime.callFunctionOn', { objectId: value.objectId, functionDeclaration })
        fields.push([name, slot.inspected])
      }
    })
  })
  delete slot.inspected
  return fields
}
