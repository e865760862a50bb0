import { InvalidOptionError } from '../../base/errors.js'

/** Attributes whose stored name begins with this belong to this library. Applications do not see them. */
export const RESERVED_PREFIX = '\u0000'
/** Prefix of attributes that belong to one application. */
const APPLICATION_PREFIX = '\u0000@'

/** Lets several applications use one session without overwriting each other's attributes. */
export interface AttributeScopeOptions {
  /**
   * The application's name: 1 to 64 letters, digits, `-` or `_`. Other applications then neither see nor overwrite its
   * attributes, except the `shared` ones. Default: none; all attributes are shared.
   */
  readonly application?: string
  /** The attributes that all applications share: names or a pattern, the same in all of them. Default: none. */
  readonly shared?: readonly string[] | RegExp
}

/**
 * Translates the attribute names of one application to stored names, and back. So applications that use one session
 * have a namespace each, beside the attributes that they share.
 */
export class AttributeScope {
  /** All attributes that belong to no application. */
  static readonly whole: AttributeScope = new AttributeScope({})
  readonly #prefix: string
  readonly #names: ReadonlySet<string>
  readonly #pattern: RegExp | undefined

  /** @throws {InvalidOptionError} if `application` or `shared` is not allowed */
  constructor({ application = '', shared = [] }: AttributeScopeOptions) {
    if (application !== '' && !(typeof application === 'string' && /^[\w-]{1,64}$/.test(application))) {
      throw new InvalidOptionError('application', '1 to 64 letters, digits, - or _', application)
    }
    if (!(shared instanceof RegExp) && !Array.isArray(shared)) {
      throw new InvalidOptionError('shared', 'a list of names, or a pattern', shared)
    }
    this.#prefix = application === '' ? '' : `${APPLICATION_PREFIX}${application}\u0000`
    this.#pattern = shared instanceof RegExp ? new RegExp(shared.source, shared.flags.replace(/[gy]/g, '')) : undefined
    this.#names = new Set(shared instanceof RegExp ? [] : shared)
  }

  /** Returns the stored name of an attribute. Undefined if the name is reserved. */
  stored(name: string): string | undefined {
    if (name.startsWith(RESERVED_PREFIX)) return undefined
    return this.#prefix === '' || this.#isShared(name) ? name : this.#prefix + name
  }

  /** Returns the application's name for a stored attribute. Undefined if it belongs to another one. */
  name(stored: string): string | undefined {
    if (!stored.startsWith(RESERVED_PREFIX)) return this.#prefix === '' || this.#isShared(stored) ? stored : undefined
    if (this.#prefix === '' || !stored.startsWith(this.#prefix)) return undefined
    const name = stored.slice(this.#prefix.length)
    return this.#isShared(name) ? undefined : name
  }

  /** Returns the application's names for those stored attributes that belong to it. */
  names(stored: Iterable<string>): string[] {
    const names: string[] = []
    for (const one of stored) {
      const name = this.name(one)
      if (name !== undefined) names.push(name)
    }
    return names
  }

  #isShared(name: string): boolean {
    return this.#names.has(name) || this.#pattern?.test(name) === true
  }
}

/** Returns the scope for the options of a middleware or a store. Undefined if they set no `application`. */
export function scopeOf(options: {
  readonly application?: string | undefined
  readonly shared?: readonly string[] | RegExp | undefined
}): AttributeScope | undefined {
  const { application = '', shared } = options
  if (application !== '') return new AttributeScope(shared === undefined ? { application } : { application, shared })
  if (shared !== undefined) throw new InvalidOptionError('shared', 'given with application', shared)
  return undefined
}

/** Whether a stored attribute belongs to an application, and not to this library. */
export function isAttribute(stored: string): boolean {
  return !stored.startsWith(RESERVED_PREFIX) || stored.startsWith(APPLICATION_PREFIX)
}

/** The scopes that together show all of these stored attributes: the shared one, and one for each application among them. */
export function scopesIn(stored: Iterable<string>): AttributeScope[] {
  const names = [...stored].filter(name => name.startsWith(APPLICATION_PREFIX))
  const applications = new Set(names.map(name => /^[\w-]{0,64}/.exec(name.slice(APPLICATION_PREFIX.length))?.[0] ?? ''))
  return [AttributeScope.whole, ...[...applications].map(application => new AttributeScope({ application }))]
}
