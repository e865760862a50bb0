import { HIDDEN, jsonOf, printable } from './terminal.js'

/** Keys that a shell passes on as they are. */
const PLAIN = /^(?!--|-h$)[\p{L}\p{N}_@%+:,./-][\p{L}\p{M}\p{N}_@%+=:,./-]*$/u
/** What would end the quotes, hide text, or be read as an option or as an escape. */
const ESCAPED = new RegExp(String.raw`${HIDDEN}|['\p{Zl}\p{Zp}]|(?![ \u3000])\p{Zs}|\\(?=u\{)|^-`, 'gu')

/** A key as it can be pasted into a shell. Visitors choose keys, so an unquoted one could run a command there. */
export function keyText(key: string): string {
  if (PLAIN.test(key)) return key
  return `'${key.replace(ESCAPED, character => `\\u{${character.codePointAt(0)?.toString(16)}}`)}'`
}

/** The reverse of {@link keyText}, whether or not a shell has removed the quotes. */
export function keyIn(text: string): string {
  return text
    .replace(/^'(.*)'$/s, '$1')
    .replace(/\\u\{(10[\da-f]{4}|[\da-f]{1,5})\}/g, (_, code: string) =>
      String.fromCodePoint(Number.parseInt(code, 16)),
    )
}

/** A string is shown as it is, and any other value as JSON. */
export function valueText(value: unknown): string {
  return typeof value === 'string'
    ? value
        .split(/\r?\n/)
        .map(line => line.split('\t').map(printable).join('\t'))
        .join('\n')
    : jsonOf(value)
}
