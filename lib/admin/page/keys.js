// @ts-check
import { act, ask, messageOf } from './actions.js'
import { bytes, element, part, rowOf, span } from './text.js'

/**
 * @typedef {import('../keys/key-admin.js').KeyList} KeyList
 * @typedef {import('../keys/key-requests.js').ListedKey} ListedKey
 */

const KINDS = ['map', 'counters', 'presence']

const form = /** @type {HTMLFormElement} */ (part('find-keys'))
const names = /** @type {HTMLSelectElement} */ (form.querySelector('select'))
let mayDelete = false
/** Numbers the searches, because a slow one must not replace the result of a later one. */
let searches = 0

/**
 * Shows the search if there is something to search, and the user may.
 *
 * @param {readonly { kind: string, name: string }[]} shared
 * @param {readonly string[]} permissions
 */
export function showKeyNames(shared, permissions) {
  const withKeys = shared.filter(({ kind }) => KINDS.includes(kind))
  mayDelete = permissions.includes('act')
  part('keys').hidden = withKeys.length === 0 || !permissions.includes('keys')
  const options = withKeys.map(({ kind, name }) => new Option(`${name} (${kind})`, `${kind} ${name}`))
  // Replacing the options would close the open list.
  if (options.map(({ value }) => value).join() === [...names.options].map(({ value }) => value).join()) return
  const chosen = names.value
  names.replaceChildren(...options)
  if (options.some(({ value }) => value === chosen)) names.value = chosen
}

async function find() {
  const fields = new FormData(form)
  const [kind, name] = names.value.split(' ')
  const search = ++searches
  say('Searching …')
  part('keys-table').hidden = true
  try {
    const list = await ask('api/find-keys', {
      kind,
      name,
      match: fields.get('match') || '*',
      largest: fields.has('largest'),
    })
    if (search === searches) showKeys(list)
  } catch (error) {
    if (search === searches) say(messageOf(error), true)
  }
}

/** @param {KeyList} list */
function showKeys(list) {
  const { kind, keys, more } = list
  const { size } = new Set(keys.map(({ key }) => key))
  say(`${size === 1 ? 'One key' : `${size || 'No'} keys`}${more ? '. There are more' : ''}`)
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
function keyRow({ kind, name }, { key, bytes: size, count, ttlMs }, sizeTitle) {
  const value = element('div')
  if (kind !== 'counters')
    value.append(button('Show', `Show the value of ${key}`, () => showValue(value, { kind, name, key })))
  const row = rowOf(key, {
    [sizeTitle]: size === undefined ? (count?.toLocaleString() ?? 'blocked') : bytes(size),
    'Time left': ttlMs === undefined ? '–' : span(ttlMs / 1_000),
    Value: kind === 'counters' ? '' : value,
  })
  row.dataset.key = key
  if (!mayDelete || kind === 'presence') return row
  const remove = button('Delete', `Delete ${key}`, () =>
    act(`Delete the key ${key} of ${name} on all members?`, 'Delete key', () => deleteKey(kind, name, key)),
  )
  remove.className = 'danger'
  row.append(element('td', remove))
  return row
}

/**
 * @param {HTMLElement} place
 * @param {object} request
 */
async function showValue(place, request) {
  try {
    /** @type {import('../keys/key-admin.js').KeyItems} */
    const { items } = await ask('api/read-key', request)
    const texts = items.map(({ member, value }) => {
      const text = typeof value === 'string' ? value : JSON.stringify(value, undefined, 2)
      return member === undefined ? text : `${member}: ${text}`
    })
    const shown = element('pre', texts.join('\n'))
    // A long value scrolls, also with the keyboard.
    shown.tabIndex = 0
    place.replaceChildren(shown)
    shown.focus()
  } catch (error) {
    place.replaceChildren(element('span', messageOf(error)))
  }
}

/**
 * @param {string} kind
 * @param {string} name
 * @param {string} key
 */
async function deleteKey(kind, name, key) {
  try {
    /** @type {import('../keys/key-admin.js').KeyChange} */
    const { confirmed, problems } = await ask('api/delete-keys', { kind, name, keys: [key] })
    // Counters have a row for each window.
    for (const row of part('keys-rows').querySelectorAll('tr')) if (row.dataset.key === key) row.remove()
    part('keys-table').hidden = part('keys-rows').childElementCount === 0
    say(confirmed ? 'The key is deleted on all members' : `The key is deleted, but ${problems.join('; ')}`, !confirmed)
  } catch (error) {
    say(messageOf(error), true)
  }
}

/**
 * @param {string} text
 * @param {string} label for screen readers
 * @param {() => unknown} clicked
 */
function button(text, label, clicked) {
  const made = element('button', text)
  made.setAttribute('aria-label', label)
  made.addEventListener('click', clicked)
  return made
}

/** @param {string} text */
function say(text, isProblem = false) {
  part('keys-found').textContent = text
  part('keys-found').classList.toggle('problem', isProblem)
}

form.addEventListener('submit', event => {
  event.preventDefault()
  void find()
})
