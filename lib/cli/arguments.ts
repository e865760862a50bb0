import { type AnyValues, type Call, type Command, UsageError } from './command.js'

/** An id can begin with dashes, too. It differs from an option by its capitals, digits or final dots. */
const OPTION = /^--([a-z-]+|[\w-]{1,5}|[\w-]+=.*)$/s

/**
 * Reads the arguments of a command. Each error says which option it is about, what is allowed, and what came. Node's
 * `parseArgs` does not fit, because it takes an id such as `-zv0Baz1` for eight options.
 *
 * @throws {UsageError}
 */
export function readArguments(
  { name: command, flags, operands: expected = [] }: Command,
  args: readonly string[],
): Pick<Call, 'values' | 'operands'> {
  const values: Record<string, AnyValues[string]> = {}
  const positionals: string[] = []
  const rest = [...args]
  const nextValue = (): string | undefined => (rest[0]?.startsWith('--') === false ? rest.shift() : undefined)
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (!(expected.length > 0 ? OPTION.test(arg) : arg.startsWith('-')) || arg === '--') {
      positionals.push(...(arg === '--' ? rest.splice(0) : [arg]))
      continue
    }
    const [rawName = '', inline] = arg.split(/=(.*)/s)
    const name = rawName.replace(/^--/, '')
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined
    if (flag === undefined) {
      const known = Object.keys(flags).map(one => `--${one}`)
      throw new UsageError(`"${command}" has no option ${rawName}. It has ${listed([...known, '--help'])}`)
    }
    if (flag.value === undefined && inline !== undefined) {
      throw new UsageError(`--${name} takes no value; got ${JSON.stringify(inline)}`)
    }
    const before = values[name]
    if (flag.multiple !== true && before !== undefined)
      throw new UsageError(`--${name} is given twice; it takes one value`)
    const read = (text = nextValue()): AnyValues[string] => (flag.multiple ? listOf(before, text, nextValue) : text)
    values[name] = flag.value === undefined || read(inline)
    if (values[name] === undefined) throw new UsageError(`--${name} needs a value: --${name} ${flag.value}`)
  }
  const least = expected.filter(one => !one.startsWith('[')).length
  if (positionals.length < least) throw new UsageError(`"${command}" needs ${expected[positionals.length]}`)
  if (positionals.length > expected.length && expected.at(-1)?.includes('...') !== true) {
    const takes = expected.length === 0 ? 'only options' : expected.join(' ')
    throw new UsageError(`"${command}" takes ${takes}; got also ${JSON.stringify(positionals[expected.length])}`)
  }
  return { values, operands: positionals }
}

/**
 * The whole number that an option has.
 *
 * @throws {UsageError} if the value is anything else
 */
export function wholeNumberOf(name: string, text: string, least: number, limit: number): number {
  const number = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  if (number >= least && number <= limit) return number
  throw new UsageError(`--${name} must be a whole number from ${least} to ${limit}; got ${JSON.stringify(text)}`)
}

/** Adds the items of a list such as `a:1, b:2`. Without quotes the shell has split it after the comma. Undefined: it is empty. */
function listOf(
  before: AnyValues[string],
  first: string | undefined,
  next: () => string | undefined,
): string[] | undefined {
  let text = first ?? ''
  while (text.endsWith(',')) text += ` ${next() ?? ''}`
  const items = text.match(/[^\s,]+/g)
  return items === null ? undefined : [...(Array.isArray(before) ? before : []), ...items]
}

function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
}
