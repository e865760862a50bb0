import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { printable } from '../bytes.js'
import { childOf, type Reading } from './reading.js'
import { type Element, readXml, ServerXmlError } from './xml-file.js'

/** With shorter ids, the middleware does not accept the cookie. */
const ID_BYTES_MIN = 8

/** The files beside server.xml that set up an application. */
export interface ContextFiles {
  /** The `<Context>` elements for all applications. */
  readonly defaults: readonly Element[]
  /** The application's own, if it is in this folder. */
  readonly own: Element | undefined
  readonly webXml: Element | undefined
}

/** Reads those that exist. One that cannot be read gets a note, because only its settings are missing then. */
export async function filesBeside(
  reading: Reading,
  serverXml: string,
  engine: string,
  host: string,
  context: string,
): Promise<ContextFiles> {
  const read = async (...path: string[]): Promise<Element | undefined> => {
    const file = join(dirname(serverXml), ...path)
    try {
      return existsSync(file) ? await readXml(file) : undefined
    } catch (error) {
      if (!(error instanceof ServerXmlError)) throw error
      return void reading.notes.push(`${error.message}. Node does not know its settings`)
    }
  }
  const name = context
    .replace(/^\//, '')
    .replaceAll('/', '#')
    .replace(/^(##|$)/, 'ROOT$1')
  const defaults = [await read('context.xml'), await read(engine, host, 'context.xml.default')]
  return {
    defaults: defaults.flatMap(one => one ?? []),
    own: await read(engine, host, `${name}.xml`),
    webXml: await read('web.xml'),
  }
}

/** The name, path and domain of the session cookie, as far as they are set. Later `contexts` win, and all win against web.xml. */
export function cookieOf(
  reading: Reading,
  contexts: readonly Element[],
  webXml: Element | undefined,
  usual: { readonly name: string; readonly path: string },
): { name: string; path: string; domain?: string } {
  const last = (name: string): Element | undefined => contexts.findLast(({ attributes }) => name in attributes)
  const text = (name: string, isNeeded = true): string | undefined =>
    reading.text(last(name), name, isNeeded) || undefined
  const inWebXml = childOf(childOf(webXml, 'session-config'), 'cookie-config')
  const [name = usual.name, path = usual.path, domain] = ['Name', 'Path', 'Domain'].map(
    part => text(`sessionCookie${part}`) ?? (childOf(inWebXml, part.toLowerCase())?.text || undefined),
  )
  const withoutCookies = last('cookies')
  if (withoutCookies !== undefined && text('cookies', false) === 'false')
    reading.note(
      withoutCookies,
      'Tomcat sets no session cookie, but Node finds a session only by its cookie',
      'cookies',
    )
  const processor = contexts.map(one => childOf(one, 'CookieProcessor')).findLast(Boolean)
  const sameSite = reading.text(processor, 'sameSiteCookies', false)?.toLowerCase()
  if (processor !== undefined && (sameSite === 'none' || sameSite === 'strict'))
    reading.note(processor, `Node sets SameSite=Lax, unless the middleware has cookie: { sameSite: '${sameSite}' }`)
  const hasSlash = text('sessionCookiePathUsesTrailingSlash') === 'true'
  return { name, path: hasSlash ? path.replace(/\/?$/, '/') : path, ...(domain && { domain }) }
}

/** Notes ids that Node does not accept. */
export function noteIds(reading: Reading, manager: Element): void {
  const generator = childOf(manager, 'SessionIdGenerator')
  if (generator === undefined) return
  const name = reading.className(generator) ?? 'StandardSessionIdGenerator'
  if (name !== 'StandardSessionIdGenerator')
    reading.note(generator, `Node accepts the ids of ${printable(name)} only if they consist of upper-case hex digits`)
  if (Number(reading.text(generator, 'sessionIdLength', false)) < ID_BYTES_MIN)
    reading.note(
      generator,
      `Node accepts no id with a sessionIdLength below ${ID_BYTES_MIN}, because it can be guessed`,
    )
}
