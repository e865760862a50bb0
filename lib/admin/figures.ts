const UNITS = [
  [86_400, 'd'],
  [3_600, 'h'],
  [60, 'min'],
  [1, 's'],
] as const
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB']

/** A time as people say it: `3 min`, `2 h`. */
export function durationOf(seconds: number): string {
  const [length, unit] = UNITS.find(([least]) => seconds >= least) ?? [1, 's']
  return `${Math.floor(seconds / length)} ${unit}`
}

/** A number with separators, such as `12,345`. */
export function numberOf(count: number): string {
  return count.toLocaleString('en')
}

/** A number of things, such as `1 session` or `12,345 sessions`. */
export function countOf(count: number, thing: string): string {
  return `${numberOf(count)} ${thing}${count === 1 ? '' : 's'}`
}

/** A size in its largest unit, such as `512 B` or `19.4 MiB`. */
export function bytesText(bytes: number): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  return `${(bytes / 1_024 ** power).toFixed(power === 0 ? 0 : 1)} ${BYTE_UNITS[power]}`
}

/** A user's name. It is quoted if it begins or ends with a space, which nobody would see. */
export function userText(principal: string): string {
  return principal === principal.trim() ? principal : `"${principal}"`
}
