/**
 * Selects attributes that are not replicated: by name, by pattern, or by a function that also sees the value. (Tomcat's
 * `sessionAttributeNameFilter` selects those that are.)
 */
export type AttributeFilter =
  string | RegExp | readonly (string | RegExp)[] | ((name: string, value: unknown) => boolean)

/** Decides which attribute values stay on this member and are not replicated. */
export class LocalRule {
  /** Values whose encoding is larger stay on this member. */
  readonly maxBytes: number
  readonly excludes: (name: string, value: unknown) => boolean

  private constructor(exclude: AttributeFilter, maxBytes: number) {
    this.maxBytes = maxBytes
    this.excludes = testOf(exclude)
  }

  /** Returns undefined if all values are replicated. `maxBytes` 0: no limit. */
  static of(exclude: AttributeFilter, maxBytes: number): LocalRule | undefined {
    const none = Array.isArray(exclude) && exclude.length === 0
    return none && maxBytes === 0 ? undefined : new LocalRule(exclude, maxBytes === 0 ? Infinity : maxBytes)
  }
}

function testOf(exclude: AttributeFilter): (name: string, value: unknown) => boolean {
  if (typeof exclude === 'function') return (name, value) => exclude(name, value) === true
  const rules = typeof exclude === 'string' || exclude instanceof RegExp ? [exclude] : exclude
  const names = new Set(rules.filter(rule => typeof rule === 'string'))
  const patterns = rules
    .filter(rule => rule instanceof RegExp)
    // With the flags `g` and `y`, a pattern would continue at its last match.
    .map(({ source, flags }) => new RegExp(source, flags.replace(/[gy]/g, '')))
  return name => names.has(name) || patterns.some(pattern => pattern.test(name))
}

/** Whether a value is an {@link AttributeFilter}. */
export function isAttributeFilter(value: unknown): boolean {
  const isRule = (rule: unknown): boolean => typeof rule === 'string' || rule instanceof RegExp
  return isRule(value) || typeof value === 'function' || (Array.isArray(value) && value.every(isRule))
}
