import { unbox } from '../java/classes.js'
import { restore, type StoredValue } from '../java/stored-value.js'
import type { Action } from './delta.js'

const LISTENERS_MAX = 64
/** The memory of a session and of an attribute besides their content. */
const SESSION_OVERHEAD = 600
const ATTRIBUTE_OVERHEAD = 80
/** The notes of a FORM login, which are the only ones that a state transfer carries. */
export const NOTES: ReadonlyMap<string, 'expectedId' | 'savedRequest'> = new Map([
  ['org.apache.catalina.authenticator.SESSION_ID', 'expectedId'],
  ['org.apache.catalina.authenticator.REQUEST', 'savedRequest'],
])

/** The attribute of a session with a value from Node that Java may refuse to read. */
export const UNCHECKED = 'tribeline.unchecked'

/** A session with everything that a Tomcat keeps of it. */
export class JavaSession {
  fullId: string
  readonly createdAtMs: number
  /** 0 or less: it never expires. */
  maxIdleSeconds: number
  isNew = true
  readonly attributes: Map<string, StoredValue> = new Map()
  /** From Tomcat 8.5 and 9 it can hold the password. Only its name and roles may be shown. */
  principal: StoredValue | undefined
  expectedId: StoredValue | undefined
  savedRequest: StoredValue | undefined
  listeners: readonly StoredValue[] | undefined

  constructor(fullId: string, createdAtMs: number, maxIdleSeconds: number) {
    this.fullId = fullId
    this.createdAtMs = createdAtMs
    this.maxIdleSeconds = maxIdleSeconds
  }

  /** An estimate of its memory. */
  get bytes(): number {
    let bytes = SESSION_OVERHEAD
    bytes += (this.principal?.length ?? 0) + (this.expectedId?.length ?? 0) + (this.savedRequest?.length ?? 0)
    for (const listener of this.listeners ?? []) bytes += listener.length
    for (const [name, value] of this.attributes) bytes += ATTRIBUTE_OVERHEAD + name.length + value.length
    return bytes
  }

  apply({ type, name, isRemoval, value: given }: Action): void {
    const value = isRemoval ? undefined : given
    if (type === 'attribute') {
      if (value === undefined) this.attributes.delete(name)
      else this.attributes.set(name, value)
    } else if (type === 'principal') this.principal = value
    else if (type === 'isNew') this.isNew = numberIn(value) !== 0
    else if (type === 'maxInterval') this.maxIdleSeconds = numberIn(value)
    else if (type === 'listener') {
      const others = this.listeners?.filter(one => one !== given) ?? []
      this.listeners = value === undefined ? others : [...others, value].slice(-LISTENERS_MAX)
    } else if (type === 'note') {
      const note = NOTES.get(name)
      if (note !== undefined) this[note] = value
    }
  }

  /** Whether no later action has replaced the value of this one. */
  shows({ type, name, isRemoval, value: given }: Action): boolean {
    const value = isRemoval ? undefined : given
    if (type === 'attribute') return this.attributes.get(name) === value
    if (type === 'principal') return this.principal === value
    if (type === 'maxInterval') return this.maxIdleSeconds === numberIn(value)
    const note = type === 'note' ? NOTES.get(name) : undefined
    return note === undefined || this[note] === value
  }
}

function numberIn(value: StoredValue | undefined): number {
  return Number(unbox(restore(value))?.value) | 0
}
