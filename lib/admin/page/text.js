// @ts-check

/** Control characters except tabs and line ends, and the bidi embeddings, overrides and isolates. */
const CONTROLS = /(?![\t\n]|\r\n)[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu
/** These are normal in right-to-left text, and can reorder no more than its letters do. */
const DIRECTION_MARKS = /[\u061c\u200e\u200f]/g
const RIGHT_TO_LEFT_LETTER = /(?=\p{L})[\p{sc=Arabic}\p{sc=Hebrew}\p{sc=Syriac}\p{sc=Thaana}\p{sc=Nko}\p{sc=Adlam}]/u

/**
 * An element with this content. Texts are never read as HTML.
 *
 * @param {string} tag
 * @param {...(string | Node)} content
 */
export function element(tag, ...content) {
  const made = document.createElement(tag)
  made.append(...content.map(one => (typeof one === 'string' ? visible(one) : one)))
  return made
}

/**
 * Replaces control characters, and those with which a user's name could reverse the text around it. Joiners stay, because Persian,
 * Hindi and emoji need them.
 *
 * @param {string} text
 */
export function visible(text) {
  const safe = text.replace(CONTROLS, '\ufffd')
  return RIGHT_TO_LEFT_LETTER.test(text) ? safe : safe.replace(DIRECTION_MARKS, '\ufffd')
}

/**
 * A user's text for use in a sentence. Its direction does not affect the words around it.
 *
 * @param {string} text
 */
export function isolated(text) {
  return element('bdi', text)
}

/**
 * A user's name or a key. It is quoted if it begins or ends with a space, which nobody would see.
 *
 * @param {string} text
 */
export function spelled(text) {
  return text === text.trim() ? text : `"${text}"`
}

/**
 * The element of the page with this id.
 *
 * @param {string} id
 */
export function part(id) {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`The page has no element ${id}`)
  return found
}

/**
 * The time of day, after the date if that is not today.
 *
 * @param {number} atMs
 */
export function time(atMs) {
  const date = new Date(atMs)
  const isToday = date.toDateString() === new Date().toDateString()
  return isToday ? date.toLocaleTimeString() : date.toLocaleString()
}

/** @param {number} value */
export function rounded(value) {
  return value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 })
}

/** @param {number} count */
export function bytes(count) {
  if (count < 2 ** 20) return count < 1_024 ? `${count} B` : `${(count / 1_024).toFixed(1)} KiB`
  const mega = count / 2 ** 20
  return mega < 1_024 ? `${Math.round(mega)} MiB` : `${(mega / 1_024).toFixed(1)} GiB`
}

/** @param {number} ms */
export function ago(ms) {
  return ms < 1_000 ? 'now' : `${span(ms / 1_000)} ago`
}

/**
 * A duration in its largest unit.
 *
 * @param {number} seconds
 */
export function span(seconds) {
  /** @type {[number, string][]} */
  const units = [
    [86_400, 'd'],
    [3_600, 'h'],
    [60, 'min'],
  ]
  const [length, unit] = units.find(([least]) => seconds >= least) ?? [1, 's']
  return `${Math.floor(seconds / length)} ${unit}`
}

/**
 * A row of a table. On a narrow screen, each cell shows its label.
 *
 * @param {string | Node} title
 * @param {Record<string, string | Node>} cells by their labels
 */
export function rowOf(title, cells) {
  const head = element('th', title)
  head.setAttribute('scope', 'row')
  const row = element('tr', head)
  for (const [label, content] of Object.entries(cells)) {
    const cell = element('td', content)
    cell.dataset.label = label
    row.append(cell)
  }
  return row
}

/**
 * Says which members have something.
 *
 * @param {readonly string[]} members
 * @param {number} memberCount in the whole cluster
 */
export function placesOf(members, memberCount) {
  return members.length === memberCount && memberCount > 1 ? 'all members' : members.join(', ')
}
