import { Buffer } from 'node:buffer'
import { printable } from '../bytes.js'
import { type Element, ServerXmlError } from './xml-file.js'

const PLACEHOLDER = /\$\{([^${}]{1,1000})\}/
const PLACEHOLDERS_MAX = 100
const SENTENCES_MAX = 50

/** The children with this name. */
export function childrenOf(parent: Element | undefined, name: string): Element[] {
  return parent?.children.filter(child => child.name === name) ?? []
}

/** The last child with this name, which is the one that Tomcat uses. */
export function childOf(parent: Element | undefined, name: string): Element | undefined {
  return childrenOf(parent, name).at(-1)
}

/** Reads attributes as Tomcat does. It collects errors, so that all are reported together. A wrong value is undefined. */
export class Reading {
  readonly notes: string[] = []
  readonly #errors = new Set<string>()
  readonly #properties: ReadonlyMap<string, unknown>

  constructor(properties: Readonly<Record<string, unknown>>) {
    this.#properties = new Map(Object.entries(properties))
  }

  /** The first of these properties that has a value. */
  property(...names: string[]): string | undefined {
    return names.map(name => String(this.#properties.get(name) ?? '')).find(Boolean)
  }

  note(element: Element, what: string, attribute?: string): void {
    if (this.notes.length < SENTENCES_MAX) this.notes.push(`${element.place(attribute)}: ${what}`)
  }

  error(element: Element, what: string, attribute?: string): undefined {
    if (this.#errors.size < SENTENCES_MAX) this.#errors.add(`${element.place(attribute)}: ${what}`)
  }

  /** For an error after which nothing more can be read. */
  stop(element: Element, what: string): never {
    this.error(element, what)
    throw new ServerXmlError([...this.#errors])
  }

  finish(): void {
    if (this.#errors.size > 0) throw new ServerXmlError([...this.#errors])
  }

  /** The value with its placeholders filled in. If it is not needed, an unknown placeholder is no error. */
  text(element: Element | undefined, name: string, isNeeded = true): string | undefined {
    let value = element?.attributes[name]
    if (element === undefined || value === undefined) return undefined
    const refuse = (why: string): undefined => (isNeeded ? this.error(element, `${name} ${why}`, name) : undefined)
    for (let count = 0, match = PLACEHOLDER.exec(value); match !== null; match = PLACEHOLDER.exec(value)) {
      const [property = '', fallback] = (match[1] as string).split(/:-(.*)/s)
      const found = this.#properties.get(property) ?? fallback
      if (found === undefined) return refuse(`needs ${printable(property)} in the option properties`)
      if (++count > PLACEHOLDERS_MAX) return refuse('has placeholders that refer to each other')
      value = value.replace(PLACEHOLDER, () => String(found))
    }
    const rest = /([@#])[A-Z][A-Z\d_.]{0,30}\1/.exec(value)
    return rest === null ? value : refuse(`still has ${rest[0]} of a template`)
  }

  number(element: Element | undefined, name: string, limit = 65_535): number | undefined {
    const text = this.text(element, name)?.trim()
    if (element === undefined || text === undefined) return undefined
    if (/^\d+$/.test(text) && Number(text) <= limit) return Number(text)
    return this.error(element, `${name} must be a number up to ${limit}; got "${printable(text)}"`, name)
  }

  /** A string in Latin-1, or a list such as `{1,2,-3}`. */
  bytes(element: Element | undefined, name: string): Buffer | undefined {
    const text = this.text(element, name)
    if (element === undefined || text === undefined) return undefined
    if (!text.startsWith('{')) return Buffer.from(text.replace(/[\u0100-\uffff]/g, '?'), 'latin1')
    const numbers = text
      .slice(1)
      .replace(/\}$/, '')
      .split(',')
      .filter(one => one !== '')
      .map(Number)
    if (numbers.every(one => Number.isInteger(one) && one >= -128 && one <= 127)) return Buffer.from(numbers)
    return this.error(element, `${name} must have numbers from -128 to 127`, name)
  }

  /** Without its package if it is a class of Tomcat. */
  className(element: Element | undefined): string | undefined {
    const name = this.text(element, 'className')?.trim()
    if (element === undefined || name === undefined) return undefined
    if (name.startsWith('org.apache.catalina.cluster.'))
      return this.error(element, `${printable(name)} is a class of Tomcat 5`)
    return printable(name.replace(/^org\.apache\.catalina\.(\w+\.)*/, ''))
  }
}
