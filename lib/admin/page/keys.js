// @ts-check
import { act, ask, messageOf } from './actions.js'
import { bytes, element, isolated, part, rowOf, span, spelled, visible } from './text.js'
import { addressOfKeys } from './views.js'

/**
 * @typedef {import('../keys/key-admin.js').KeyList} KeyList
 * @typedef {import('../keys/key-requests.js').ListedKey} ListedKey
 * @typedef {import('./views.js').KeysName} KeysName
 */

const KINDS = ['map', 'counters', 'presence']
/** The REST API refuses a longer `match`. It counts code points. */
const MATCH_LENGTH_MAX = 256
/** The status 404 does not tell, because a name whose members do not respond has it too. */
const NO_SUCH_KEY = 'There is no such key any more'

const form = /** @type {HTMLFormElement} */ (part('find-keys'))
const names = /** @type {HTMLSelectElement} */ (form.querySelector('select'))
let mayDelete = false
/** @type {readonly KeysName[]} */
let reported = []
/** @type {KeysName | undefined} The name of the last search. */
let searched
/** Numbers the searches, because a slow one must not replace the result of a later one. */
let searches = 0

/** @param {string} kind of shared state */
export function hasKeys(kind) {
  return KINDS.includes(kind)
}

/**
 * A link that lists the keys of a name.
 *
 * @param {string} kind
 * @param {string} name
 */
export function linkToKeys(kind, name) {
  const link = element('a', name)
  link.setAttribute('href', addressOfKeys({ kind, name }))
  // An earlier search term would hide some of the keys.
  link.addEventListener('click', () => form.reset())
  return link
}

/** @param {import('./page.js').Report} report */
export function updateKeys({ shared = [], realtime = [], permissions }) {
  mayDelete = permissions.includes('act')
  reported = [...shared, ...realtime].filter(({ kind }) => hasKeys(kind))
  showNames()
}

/**
 * Lists the keys of the name in the address, or else repeats the last search.
 *
 * @param {KeysName | undefined} addressed
 */
export function openKeys(addressed) {
  searched = addressed ?? searched
  showNames()
  selectSearched()
  if (searched !== undefined) void find()
}

function showNames() {
  // The searched name stays even if no member has it, so that a search never moves to another name unnoticed.
  const all = searched === undefined ? reported : [...reported, searched]
  const labels = new Map(all.map(({ kind, name }) => [`${kind} ${name}`, visible(`${name} (${kind})`)]))
  form.hidden = labels.size === 0
  part('no-names').hidden = labels.size > 0
  // Replacing the options would close the open list.
  if ([...labels.keys()].join() === [...names.options].map(({ value }) => value).join()) return
  names.replaceChildren(...Array.from(labels, ([value, label]) => new Option(label, value)))
  selectSearched()
}

function selectSearched() {
  if (searched !== undefined) names.value = `${searched.kind} ${searched.name}`
}

/**
 * A term without wildcards finds the keys that contain it.
 *
 * @param {string} term
 */
function patternOf(term) {
  if (term === '') return '*'
  return /[*?]/.test(term) ? term : `*${term.replaceAll('\\', '\\\\')}*`
}

/**
 * @param {object} request
 * @param {string} term
 * @returns {Promise<KeyList>}
 */
async function listOf(request, term) {
  const match = patternOf(term)
  const list = await ask('api/find-keys', { ...request, match })
  if (list.keys.length > 0 || term === '' || match === term) return list
  // A substring never matches a namespace, so the term may be the beginning of a full name.
  const beginning = `${match.slice(1, -1)}${term.includes(':') ? '' : ':'}*`
  const byName = await ask('api/find-keys', { ...request, match: beginning })
  return byName.keys.length > 0 ? byName : list
}

async function find() {
  const fields = new FormData(form)
  const [kind = '', name = ''] = names.value.split(' ')
  const term = String(fields.get('match'))
  const search = ++searches
  searched = { kind, name }
  // Each arrow key in the list of names is a search, so a search adds no history entry.
  history.replaceState(null, '', addressOfKeys(searched))
  part('keys-table').hidden = true
  if ([...patternOf(term)].length > MATCH_LENGTH_MAX)
    return say('The search term is too long. Search for a part of it', true)
  say('Searching …')
  try {
    const request = { kind, name, largest: fields.has('largest') }
    // A space around the term was probably pasted with it. It counts only if it finds keys that may be missing otherwise.
    let list = await listOf(request, term.trim())
    if (term !== term.trim() && (list.more || list.keys.length === 0)) {
      const exact = await listOf(request, term)
      if (exact.keys.length > 0) list = exact
    }
    if (search === searches) showKeys(list)
  } catch (error) {
    if (search === searches) say(messageOf(error), true)
  }
}

/**
 * What identifies a key. Two keys can look the same.
 *
 * @param {ListedKey} listed
 */
function spellingOf({ key, exact }) {
  return exact ?? key
}

/** @param {KeyList} list */
function showKeys(list) {
  const { kind, keys, more, skipped } = list
  const hint = skipped
    ? `. Skipped ${skipped} that may have a namespace before "::". To find those, begin with that namespace`
    : ''
  const { size } = new Set(keys.map(spellingOf))
  say(`${size === 1 ? 'One key' : `${size || 'No'} keys`}${more ? '. There are more' : ''}${hint}`)
  const title = kind === 'map' ? 'Size' : kind === 'counters' ? 'Count' : 'Entries'
  part('keys-size').textContent = title
  part('keys-table').hidden = keys.length === 0
  part('keys-rows').replaceChildren(...keys.map(key => keyRow(list, key, title)))
}

/**
 * @param {KeyList} list
 * @param {ListedKey} listed
 * @param {string} sizeTitle
 */
function keyRow({ kind, name }, listed, sizeTitle) {
  const { bytes: size, count, ttlMs } = listed
  const key = spelled(listed.key)
  const exact = spellingOf(listed)
  const value = element('div')
  if (kind !== 'counters')
    value.append(button('Show', `Show the value of ${key}`, () => showValue(value, { kind, name, key: exact })))
  const row = rowOf(key, {
    [sizeTitle]: size === undefined ? (count?.toLocaleString() ?? 'blocked') : bytes(size),
    'Time left': ttlMs === undefined ? '–' : span(ttlMs / 1_000),
    Value: kind === 'counters' ? '' : value,
  })
  row.dataset.key = exact
  if (!mayDelete || kind === 'presence') return row
  const remove = button('Delete', `Delete ${key}`, () =>
    act(['Delete the key ', isolated(key), ` of ${name} on all members?`], 'Delete key', () =>
      deleteKey(kind, name, exact),
    ),
  )
  remove.className = 'danger'
  row.append(element('td', remove))
  return row
}

/**
 * @param {HTMLElement} place
 * @param {KeysName & { key: string }} request
 */
async function showValue(place, request) {
  const rows = rowsOf(request.key)
  try {
    /** @type {import('../keys/key-admin.js').KeyItems} */
    const { items } = await ask('api/read-key', request)
    const shown = element('pre')
    for (const [at, { member, value }] of items.entries()) {
      if (at > 0) shown.append('\n')
      if (member !== undefined) shown.append(visible(`${member}: `))
      shown.append(typeof value === 'string' ? isolated(value) : jsonOf(value))
    }
    // A long value scrolls, also with the keyboard.
    shown.tabIndex = 0
    place.replaceChildren(shown)
    shown.focus()
  } catch (error) {
    if (messageOf(error) === NO_SUCH_KEY) removeRows(rows, NO_SUCH_KEY)
    else place.replaceChildren(element('span', messageOf(error)))
  }
}

/**
 * Isolates the strings in JSON, because a right-to-left name and its value would change places.
 *
 * @param {unknown} value
 */
function jsonOf(value) {
  const json = element('span')
  for (const piece of (JSON.stringify(value, undefined, 2) ?? '').split(/("[^"\\]*(?:\\.[^"\\]*)*")/)) {
    json.append(/\P{ASCII}/u.test(piece) ? isolated(piece) : piece)
  }
  return json
}

/**
 * @param {string} kind
 * @param {string} name
 * @param {string} key its exact spelling
 */
async function deleteKey(kind, name, key) {
  const rows = rowsOf(key)
  try {
    /** @type {import('../keys/key-admin.js').KeyChange} */
    const { confirmed, problems } = await ask('api/delete-keys', { kind, name, keys: [key] })
    if (confirmed) removeRows(rows, 'The key is deleted on all members')
    else removeRows(rows, `The key is deleted, but ${problems.join('; ')}`, true)
  } catch (error) {
    if (messageOf(error) === NO_SUCH_KEY) removeRows(rows, NO_SUCH_KEY)
    else say(messageOf(error), true)
  }
}

/**
 * The rows of a key. Counters have one for each window.
 *
 * @param {string} key its exact spelling
 */
function rowsOf(key) {
  return [...part('keys-rows').querySelectorAll('tr')].filter(row => row.dataset.key === key)
}

/**
 * @param {readonly HTMLElement[]} rows
 * @param {string} reason
 */
function removeRows(rows, reason, isProblem = false) {
  for (const row of rows) row.remove()
  if (part('keys-rows').childElementCount === 0) part('keys-table').hidden = true
  say(reason, isProblem)
}

/**
 * @param {string} text
 * @param {string} label for screen readers
 * @param {() => unknown} clicked
 */
function button(text, label, clicked) {
  const made = element('button', text)
  made.setAttribute('aria-label', visible(label))
  made.addEventListener('click', clicked)
  return made
}

/** @param {string} text */
function say(text, isProblem = false) {
  part('keys-found').textContent = visible(text)
  part('keys-found').classList.toggle('problem', isProblem)
}

form.addEventListener('submit', event => {
  event.preventDefault()
  void find()
})
names.addEventListener('change', () => void find())
