const TEXT_MAX = 200
/** Shorter values would match parts of ordinary words. */
const VALUE_MIN = 4
/** Drivers quote their statements, keys and values. */
const QUOTED = /["'`{[(].*/s

/** A copy of a store's error that is safe to log. `args`: those of the call, the session id and the data. */
export function withoutSessions(error: unknown, [sid, data]: readonly unknown[]): Error {
  const { message, code } = Object(error) as NodeJS.ErrnoException
  let text = String(message || (code ?? error)).replace(QUOTED, '…')
  const secrets = [...(typeof sid === 'string' ? [sid] : []), ...valuesIn(data)]
  for (const secret of secrets.sort((a, b) => b.length - a.length)) text = text.replaceAll(secret, '…')
  const isCode = /^\w{1,40}$/.test(String(code ?? ''))
  const suffix = isCode && !text.includes(String(code)) ? ` (${code})` : ''
  return Object.assign(new Error(text.slice(0, TEXT_MAX) + suffix), isCode && { code })
}

function valuesIn(data: unknown): string[] {
  const values: string[] = []
  JSON.stringify(data, (name, value) => {
    if (typeof value !== 'object' && String(value).length >= VALUE_MIN) values.push(String(value))
    return name === 'cookie' ? undefined : value
  })
  return values
}
