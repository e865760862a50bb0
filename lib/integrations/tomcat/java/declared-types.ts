import { Buffer } from 'node:buffer'
import { box, boxTypeOf, defineClass, javaList, javaMap } from './classes.js'
import { emptySet } from './jdk-collections.js'
import { visibleClassOf } from './known-objects.js'
import { type JavaNode, WIDTHS } from './tree.js'

/** Which classes have an interface. The stream does not say so. */
const INTERFACES: Readonly<Record<string, RegExp>> = {
  'java.lang.Object': /./,
  'java.io.Serializable': /./,
  'java.lang.CharSequence': /^java\.lang\.String/,
  'java.lang.Comparable': /^java\.(lang\.[A-Z]\w+|math\.\w+|util\.Date)$/,
  'java.util.Collection': /^(java\.util\.[\w.$]*(List|Set|Deque|Vector|Collection)|immutable (list|set))$/,
  'java.util.List': /^(java\.util\.[\w.$]*(List|Vector)|immutable list)$/,
  'java.util.Set': /^(java\.util\.[\w.$]*Set|immutable set)$/,
  'java.util.Map': /^(java\.util\.[\w.$]*(Map|Hashtable)|immutable map)$/,
  'java.time.ZoneId': /^java\.time\.ZoneOffset$/,
}

/** The name of the class in the signature of a field, or in the rest of the name of an array class. */
export function classIn(signature: string): string {
  return signature.replaceAll('/', '.').replace(/^L(.*);$/, '$1')
}

/** Whether Java can surely put this object into a field of that type. If it cannot, Tomcat drops the whole change. */
export function isAssignable(node: NonNullable<JavaNode>, declared: string): boolean {
  const name = visibleClassOf(node)
  if (name === declared || INTERFACES[declared]?.test(name) === true) return true
  if (node.kind === 'array') return declared === '[Ljava.lang.Object;' && !/^\[.$/.test(name)
  if (node.kind !== 'object' && node.kind !== 'enum') return false
  for (let type = node.type.parent; type !== null; type = type.parent) if (type.name === declared) return true
  return false
}

/** An object for a field of this type, if it is a number, an array or a usual collection. */
export function usualFor(declared: string): JavaNode | undefined {
  const type = boxTypeOf(declared)
  if (type !== undefined) return box(type, 0)
  // Java does not compare the serialVersionUID of an array.
  if (declared.startsWith('['))
    return { kind: 'array', type: defineClass(declared, '0'), items: declared.charAt(1) in WIDTHS ? Buffer.of() : [] }
  if (/^java\.util\.(Hash)?Set$/.test(declared)) return emptySet()
  if (/^java\.util\.(Hash)?Map$/.test(declared)) return javaMap([])
  return /^java\.util\.((Array)?List|Collection)$/.test(declared) ? javaList([]) : undefined
}
