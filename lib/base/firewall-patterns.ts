/** Web application firewalls take two dashes or a hex literal in a cookie for SQL injection, and then lock that browser out. */
const FIRST_CHARACTERS = /-(?=-)|0(?=x[\da-f]{3})/gi
const FILLER = '!'

/** Breaks up those patterns in a text that has no `!`. */
export function escapeSql(text: string): string {
  return text.replace(FIRST_CHARACTERS, `$&${FILLER}`)
}

/** Undoes {@link escapeSql}. */
export function unescapeSql(text: string): string {
  return text.includes(FILLER) ? text.replaceAll(FILLER, '') : text
}
