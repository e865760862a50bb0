import { box, type JavaNumberType, unbox } from './classes.js'
import type { JavaNode } from './tree.js'

const BITS = { byte: 8, short: 16, int: 32, long: 64 }
const TYPE_OF_CODE: Readonly<Record<string, JavaNumberType>> = {
  B: 'byte',
  S: 'short',
  I: 'int',
  J: 'long',
  F: 'float',
  D: 'double',
}

/** The type of a number: the `wanted` one, that of `model`, or the usual one. Unless `mustKeep`, that of `model` counts only if it fits. */
export function typeFor(
  value: number | bigint,
  wanted: JavaNumberType | undefined,
  model: JavaNode | undefined,
  mustKeep: boolean,
): JavaNumberType {
  const old = unbox(model)?.type
  const kept = old !== undefined && old !== 'boolean' && (mustKeep || fits(value, old)) ? old : undefined
  const usual =
    typeof value === 'bigint' ? 'long' : fits(value, 'int') ? 'int' : fits(value, 'long') ? 'long' : 'double'
  return wanted ?? kept ?? usual
}

/** The type of a boxed number, if only Java or the option `types` can have chosen it. A Double may once have been a fraction. */
export function chosenTypeOf(node: JavaNode | undefined): JavaNumberType | undefined {
  const { type, value = 0 } = unbox(node) ?? {}
  return type === 'boolean' || type === 'double' || type === (fits(value, 'int') ? 'int' : 'long') ? undefined : type
}

/** Undefined if the number does not fit. */
export function boxed(value: number | bigint, type: JavaNumberType): JavaNode | undefined {
  return fits(value, type) ? box(type, type === 'long' ? BigInt(value) : Number(value)) : undefined
}

/** The value of a field of the primitive type with this code. Undefined if it does not fit. */
export function primitiveOf(value: unknown, code: string): number | bigint | undefined {
  if (code === 'Z') return typeof value === 'boolean' ? Number(value) : undefined
  if (code === 'C') return typeof value === 'string' && value.length === 1 ? value.charCodeAt(0) : undefined
  if (typeof value !== 'number' && typeof value !== 'bigint') return undefined
  return unbox(boxed(value, TYPE_OF_CODE[code] as JavaNumberType))?.value
}

/** The name of the primitive type with this code. */
export function primitiveName(code: string): string {
  return TYPE_OF_CODE[code] ?? (code === 'Z' ? 'boolean' : 'char')
}

function fits(value: number | bigint, type: JavaNumberType): boolean {
  if (type === 'double') return typeof value === 'number'
  if (type === 'float')
    return typeof value === 'number' && Number.isFinite(Math.fround(value)) === Number.isFinite(value)
  if (typeof value === 'number' && !Number.isSafeInteger(value)) return false
  return BigInt.asIntN(BITS[type], BigInt(value)) === BigInt(value)
}
