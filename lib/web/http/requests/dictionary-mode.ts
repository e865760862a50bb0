import type { IncomingMessage, ServerResponse } from 'node:http'

/**
 * Express replaces the prototypes of a request and its response. V8 then makes a new hidden class for each property that is added,
 * in each request, and all code that reads these objects misses its inline caches. If a property is deleted, V8 keeps the object
 * as a hash table instead, whose class all requests share. So this deletes one, and puts it back.
 *
 * With it, even connect-redis serves about 1.4 times as many requests (`redis-tuned` in `npm run bench -- http`).
 */
export function toDictionaryMode(req: IncomingMessage, res: ServerResponse): void {
  reinsert(req, 'httpVersionMinor')
  reinsert(res, 'sendDate')
}

function reinsert<T extends object>(object: T, name: keyof T): void {
  // With the prototype of its class, an object is faster as it is.
  if (Object.hasOwn(Object.getPrototypeOf(object) ?? object, 'constructor')) return
  const property = Reflect.getOwnPropertyDescriptor(object, name)
  if (property?.writable && property.enumerable && Reflect.deleteProperty(object, name))
    object[name] = property.value as T[keyof T]
}
