import { InvalidOptionError } from './errors.js'

/** The rule for one option. */
export interface OptionRule<T> {
  readonly expected: string
  readonly fallback: T
  readonly accepts: (value: unknown) => boolean
  /** Converts a value as the environment has it, before it is checked. */
  readonly parse?: (value: unknown) => unknown
}

/** Types of an option's value. An option of any other type is a block of further options. */
type Leaf = string | number | boolean | readonly unknown[] | RegExp | ((...args: never[]) => unknown)

type RuleTree = { readonly [name: string]: OptionRule<unknown> | RuleTree }

/** One rule for each option, in the same blocks. */
export type RulesOf<Options> = {
  readonly [Name in keyof Options]: Options[Name] extends Leaf ? OptionRule<Options[Name]> : RulesOf<Options[Name]>
}

/** Options as a caller passes them: each one may be missing. */
export type Given<Options> = {
  readonly [Name in keyof Options]?: Options[Name] extends Leaf
    ? Options[Name] | undefined
    : Given<Options[Name]> | undefined
}

/** A whole number from `least` to `limit`, both included. */
export function wholeNumber(fallback: number, least: number, limit: number): OptionRule<number> {
  return {
    expected: `a whole number from ${least} to ${limit}`,
    fallback,
    accepts: value => Number.isInteger(value) && (value as number) >= least && (value as number) <= limit,
  }
}

/** A port from `least` on, also as a string of digits. */
export function portNumber(fallback: number, least: number): OptionRule<number> {
  return {
    ...wholeNumber(fallback, least, 65_535),
    parse: value => (typeof value === 'string' && /^\s*\d+\s*$/.test(value) ? Number(value) : value),
  }
}

/** A list whose items can also be in one string, separated by commas or spaces. */
export function separated<T>(rule: OptionRule<T>): OptionRule<T> {
  const split = (item: unknown): unknown[] => (typeof item === 'string' ? (item.match(/[^\s,]+/g) ?? []) : [item])
  return {
    ...rule,
    parse: value => (Array.isArray(value) ? value.flatMap(split) : typeof value === 'string' ? split(value) : value),
  }
}

/** `true` or `false`. */
export function flag(fallback: boolean): OptionRule<boolean> {
  return { expected: 'true or false', fallback, accepts: value => typeof value === 'boolean' }
}

/** One of the given strings. */
export function oneOf<T extends string>(fallback: T, ...values: readonly T[]): OptionRule<T> {
  return {
    expected: `one of ${values.map(value => `'${value}'`).join(', ')}`,
    fallback,
    accepts: value => (values as readonly unknown[]).includes(value),
  }
}

/** A string that matches `pattern`. `expected` describes the pattern in words. */
export function text<F extends string | undefined>(
  fallback: F,
  pattern: RegExp,
  expected: string,
): OptionRule<string | F> {
  return { expected, fallback, accepts: value => typeof value === 'string' && pattern.test(value) }
}

/** A number above 0. Fractions are allowed. */
export function positive(fallback: number): OptionRule<number> {
  return { expected: 'a number above 0', fallback, accepts: value => typeof value === 'number' && value > 0 }
}

/** Any value for which `accepts` returns true. */
export function custom<T>(fallback: T, expected: string, accepts: (value: unknown) => boolean): OptionRule<T> {
  return { expected, fallback, accepts }
}

/**
 * Checks options, fills in the defaults and freezes the result. `path`: prefix of the names in error messages, such as
 * `sessions.`. Throws an InvalidOptionError.
 */
export function resolve<Options>(rules: RulesOf<Options>, given: Given<Options> | undefined, path = ''): Options {
  const tree = rules as unknown as RuleTree
  const values: Readonly<Record<string, unknown>> = given === undefined ? {} : given
  checkNames(values, Object.keys(tree), path)
  const result: Record<string, unknown> = {}
  for (const [name, rule] of Object.entries(tree)) {
    const value = values[name]
    if (!isRule(rule))
      result[name] = resolve<unknown>(rule as RulesOf<unknown>, value as Given<unknown>, `${path}${name}.`)
    else result[name] = value === undefined ? rule.fallback : accepted(rule, value, path + name)
  }
  // The copy makes later reads faster: V8 stores an object that was filled name by name as a hash table.
  return Object.freeze({ ...result }) as Options
}

/** Returns the value if the rule allows it. Throws an InvalidOptionError if not. */
export function accepted(rule: OptionRule<unknown>, value: unknown, name: string): unknown {
  const parsed = rule.parse === undefined ? value : rule.parse(value)
  if (!rule.accepts(parsed)) throw new InvalidOptionError(name, rule.expected, value)
  return parsed
}

/** Whether a value can be a block of options. */
export function isBlock(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Throws an InvalidOptionError unless `given` is an object with `known` names. `path`: as in {@link resolve}. */
export function checkNames(given: unknown, known: readonly string[], path = ''): void {
  if (!isBlock(given)) {
    throw new InvalidOptionError(path.slice(0, -1) || 'options', 'an object', given)
  }
  refuseUnknown(given, known, path)
}

/** As {@link checkNames}, for the options of a call, which may be missing. Allocates nothing. */
export function refuseUnknown(given: object | undefined, known: readonly string[], path = ''): void {
  for (const name in given) {
    if (known.includes(name) || !Object.hasOwn(given, name)) continue
    // Without its value, which may be a secret.
    const names = known.join(', ') || 'there is none'
    throw new InvalidOptionError(path + name, `one of the known names (${names}), or be removed`, name)
  }
}

/** Checks and returns the options that were passed, without defaults. Ignores names without a rule. */
export function pick<Options>(
  rules: { readonly [Name in keyof Options]: OptionRule<Options[Name]> },
  from: { readonly [Name in keyof Options]?: unknown },
  path = '',
): Partial<Options> {
  const values = from as Record<string, unknown>
  const result: Record<string, unknown> = {}
  for (const [name, rule] of Object.entries<OptionRule<unknown>>(rules)) {
    const value = values[name]
    if (value !== undefined) result[name] = accepted(rule, value, path + name)
  }
  return result as Partial<Options>
}

function isRule(rule: OptionRule<unknown> | RuleTree): rule is OptionRule<unknown> {
  return typeof (rule as OptionRule<unknown>).accepts === 'function'
}
