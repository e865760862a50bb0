import { readFile, realpath, stat } from 'node:fs/promises'
import { dirname, resolve, sep } from 'node:path'
import { parseXml, XmlComment, XmlElement, XmlError, XmlText } from '@rgrove/parse-xml'
import { TribelineError } from '../../../base/errors.js'
import { brand } from '../../../base/library-copies.js'
import { fileText } from '../../../base/runtime/file-text.js'
import { printable } from '../bytes.js'

/** For a file with all its entities. */
const BYTES_MAX = 2 ** 20
/** What each use of an entity costs at least, so that many empty ones reach the limit too. */
const ENTITY_BYTES = 256
const DECLARED_ENCODING = /^<\?xml[^>]*encoding\s*=\s*["']([\w.-]+)/
const DEPTH_MAX = 32
/** Stands around the name of an entity that has elements. XML itself cannot contain it. */
const MARK = '\0'
/** The parser cannot take an empty entity. */
const EMPTY = MARK + MARK

/** A file of Tomcat cannot be read, or describes a cluster that cannot be joined. */
export class ServerXmlError extends TribelineError {
  /** Each begins with its file and line. */
  readonly problems: readonly string[]
  /** @internal */
  constructor(problems: readonly string[]) {
    super('SERVER_XML', problems.join('\n'))
    this.problems = problems
  }
}

brand({ ServerXmlError })

/** An element of an XML file. */
export interface Element {
  readonly name: string
  readonly attributes: Readonly<Record<string, string>>
  readonly children: Element[]
  /** The text directly in it, without the spaces around it. */
  readonly text: string
  /** The text of the comments directly in it. */
  readonly comments: string[]
  /** `file:line` of the element, or of one of its attributes. */
  place(attribute?: string): string
}

/** Returns the root element. External entities are read only from the folder of the file, or below it. */
export async function readXml(file: string): Promise<Element> {
  const reader = new XmlReader(file)
  const text = await reader.read(file, file)
  reader.declare(text)
  return await reader.parse(file, text, 0)
}

class XmlReader {
  readonly #folder: string
  readonly #entities = new Map<string, { readonly isExternal: boolean; readonly value: string }>()
  #bytesLeft = BYTES_MAX

  constructor(file: string) {
    this.#folder = dirname(file)
  }

  async read(file: string, place: string): Promise<string> {
    try {
      const stats = await stat(file)
      if (!stats.isFile()) fail(place, `${file} is no file`)
      this.#spend(stats.size, place)
      const bytes = await readFile(file)
      const encoding = DECLARED_ENCODING.exec(bytes.toString('latin1', 0, 200))?.[1] ?? 'UTF-8'
      return (
        fileText(bytes, encoding) ??
        fail(place, `${file} cannot be read as ${encoding}. Save it as UTF-8, and declare no other encoding`)
      )
    } catch (error) {
      if (error instanceof ServerXmlError) throw error
      return fail(place, `cannot read ${file} (${(error as { code?: string }).code})`)
    }
  }

  /** The parser leaves the declarations of entities to its caller. */
  declare(text: string): void {
    const declarations = /<!--(?:.*?-->|.*)|<!ENTITY\s+([\w.:-]+)\s+(SYSTEM\s+)?(?:"([^"]*)"|'([^']*)')/gs
    for (const [, name, system, double, single] of text.matchAll(declarations)) {
      if (name === undefined || this.#entities.has(name)) continue
      this.#entities.set(name, { isExternal: system !== undefined, value: double ?? single ?? '' })
    }
  }

  async parse(file: string, text: string, outer: number): Promise<Element> {
    const placeAt = (offset: number): string => `${file}:${text.slice(0, offset).split('\n').length}`
    const convert = async ({ name, attributes, children, start }: XmlElement, depth: number): Promise<Element> => {
      const place = (attribute?: string): string =>
        placeAt(
          start + (attribute === undefined ? 0 : 1 + text.slice(start).search(new RegExp(`\\s${attribute}\\s*=`))),
        )
      if (depth > DEPTH_MAX) fail(place(), `elements and entities are nested deeper than ${DEPTH_MAX}`)
      for (const [key, value] of Object.entries(attributes)) attributes[key] = value.replaceAll(EMPTY, '')
      const ownText = children.map(child => (child instanceof XmlText ? child.text : '')).join('')
      const element: Element = { name, attributes, children: [], comments: [], place, text: ownText.trim() }
      for (const child of children) {
        if (child instanceof XmlElement) element.children.push(await convert(child, depth + 1))
        else if (child instanceof XmlComment) element.comments.push(child.content)
        const entities =
          child instanceof XmlText ? child.text.split(MARK).filter((one, at) => at % 2 === 1 && one !== '') : []
        for (const entity of entities) {
          const included = await this.#include(
            entity,
            placeAt(Math.max(child.start, text.indexOf(`&${entity};`, child.start))),
            depth + 1,
          )
          for (const one of included.children) element.children.push(one)
        }
      }
      return element
    }
    return await convert(this.#root(file, text, outer), outer)
  }

  #root(file: string, text: string, depth: number): XmlElement {
    const resolveUndefinedEntity = (reference: string): string | undefined => {
      const name = reference.slice(1, -1)
      const entity = this.#entities.get(name)
      if (entity === undefined) return undefined
      this.#spend(ENTITY_BYTES + entity.value.length, file)
      if (entity.isExternal || entity.value.includes('<')) return MARK + name + MARK
      if (depth > DEPTH_MAX) fail(file, `entities are nested deeper than ${DEPTH_MAX}`)
      return this.#root(file, `<x>${entity.value}</x>`, depth + 1).text || EMPTY
    }
    try {
      return parseXml(text, { includeOffsets: true, preserveComments: true, resolveUndefinedEntity }).root as XmlElement
    } catch (error) {
      if (error instanceof RangeError) fail(file, `elements are nested deeper than ${DEPTH_MAX}`)
      // The rest of the message quotes the line, which may have a key.
      if (error instanceof XmlError) fail(`${file}:${error.line}`, printable(error.message.replace(/ \(line.*/s, '')))
      throw error
    }
  }

  async #include(name: string, place: string, depth: number): Promise<Element> {
    const { isExternal = false, value = '' } = this.#entities.get(name) ?? {}
    if (!isExternal) return await this.parse(`${place}, entity ${name}`, `<x>${value}</x>`, depth)
    const file = resolve(this.#folder, value.replace(/^file:(\/\/)?/, ''))
    const real = await realpath(file).catch(() => fail(place, `cannot read ${printable(value)}: there is no such file`))
    if (!real.startsWith((await realpath(this.#folder)) + sep))
      fail(place, `${printable(value)} is outside of ${this.#folder}`)
    return await this.parse(file, `<x>${(await this.read(real, place)).replace(/^<\?xml[^>]*>/, '')}</x>`, depth)
  }

  #spend(bytes: number, place: string): void {
    this.#bytesLeft -= bytes
    if (this.#bytesLeft < 0) fail(place, `the file with its entities has more than ${BYTES_MAX} bytes`)
  }
}

function fail(place: string, what: string): never {
  throw new ServerXmlError([`${place}: ${what}`])
}
