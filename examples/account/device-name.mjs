// The first match counts, because browsers also name those that they are derived from.
const BROWSERS = {
  Edge: /Edg\w*\//,
  Opera: /OPR\//,
  Firefox: /Firefox|FxiOS/,
  Chrome: /Chrome|CriOS/,
  Safari: /Safari/,
}
const SYSTEMS = {
  iPhone: /iPhone/,
  iPad: /iPad/,
  Android: /Android/,
  Windows: /Windows/,
  macOS: /Macintosh/,
  ChromeOS: /CrOS/,
  Linux: /Linux/,
}

/** A name such as "Firefox on Windows". It is only a hint for the user, because the client chooses its User-Agent. */
export function deviceName(userAgent = '') {
  const firstOf = patterns => Object.keys(patterns).find(name => patterns[name].test(userAgent))
  return [firstOf(BROWSERS) ?? 'Unknown browser', firstOf(SYSTEMS)].filter(Boolean).join(' on ')
}
