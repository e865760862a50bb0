/** Web application firewalls take two dashes or a hex literal in a cookie for SQL injection, and then lock that browser out. */
const SQL = /--|0x[\da-f]{3}/i
const FIRST_CHARACTERS = /-(?=-)|0(?=x[\da-f]{3})/gi
const FILLER = '!'

/** Whether a firewall may refuse a cookie with this text. */
export function looksLikeSql(text: string): boolean {
  return SQL.test(text)
}

/** Breaks up those patterns in a text that has no `!`. Releases up to 0.7.0 cannot read the result, so first try another text. */
export function escapeSql(text: string): string {
  return looksLikeSql(text) ? text.replace(FIRST_CHARACTERS, `$&${FILLER}`) : text
}

/** Undoes {@link escapeSql}. */
export function unescapeSql(text: string): string {
  return text.includes(FILLER) ? text.replaceAll(FILLER, '') : text
}
