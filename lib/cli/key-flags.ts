import { countOf } from '../admin/figures.js'
import type { GivenName } from '../admin/keys/key-admin.js'
import type { AmbiguousName } from '../admin/keys/key-requests.js'
import { InvalidOptionError } from '../base/errors.js'
import { type Call, UsageError, type Values } from './command.js'
import { CONNECTION_FLAGS, connected } from './connection.js'
import { keyText } from './key-text.js'
import { printable } from './terminal.js'

const OWN_FLAGS = {
  kind: { value: 'KIND', about: 'map, counters or presence. Only needed if several have the same name' },
  json: { about: 'Prints the result as JSON' },
} as const

/** The options of all commands that work on the keys of one name. */
export const NAME_FLAGS: typeof CONNECTION_FLAGS & typeof OWN_FLAGS = { ...CONNECTION_FLAGS, ...OWN_FLAGS }

/** As `connected`. If the administration refuses a value, the error names the operand or option that has it. */
export const connectedFor: typeof connected = (call, flags, command, use) =>
  connected(call, flags, command, connection =>
    use(connection).catch((error: unknown) => {
      if (!(error instanceof InvalidOptionError)) throw error
      const { option, message } = error
      throw new UsageError(message.replace(`Option ${option}`, option in flags ? `--${option}` : option.toUpperCase()))
    }),
  )

/** The name is the first operand. The administration checks it, and the kind. */
export function givenName({ operands: [name = ''], values }: Call<Values<typeof NAME_FLAGS>>): GivenName {
  return { name, kind: values.kind as GivenName['kind'] }
}

/** The error for a key that does not exist. */
export function noSuchKey(name: string, key: string): string {
  return `${printable(name)} has no key ${keyText(key)}. To search for it, use "keys ${printable(name)} --match GLOB"`
}

/** Says which keys a name can mean. */
export function ambiguityOf(name: string, { key, exact }: AmbiguousName): string {
  return `${printable(name)} has ${exact.length} keys with the name ${keyText(key)}. Use one of these: ${exact.map(keyText).join(' ')}`
}

/** The notice that a pattern has found nothing. */
export function noMatch(name: string, match: string): string {
  return `No key of ${printable(name)} matches ${keyText(match)}`
}

/** Explains `KeyList.skipped`. */
export function skippedKeys(count: number): string {
  const remedy = "To include such keys, begin the pattern with that text, as in 'users::*'"
  return `Skipped ${countOf(count, 'key')}, because the text before "::" may be a namespace of Keyv 6. ${remedy}`
}
