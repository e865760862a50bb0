// @ts-check
import { act, ask, dismiss, messageOf } from './actions.js'
import { ago, element, isolated, part, placesOf, rowOf, spelled, time, visible } from './text.js'

/**
 * @typedef {import('../merged-responses.js').MergedSession} MergedSession
 * @typedef {import('../admin-service.js').SessionList} SessionList
 * @typedef {{ readonly principal: string, readonly idPrefix: string, readonly attributes: string }} Query
 */

const ID_LETTERS = 12
/** The limit without the permission `attributes`. */
const SHOWN_LETTERS = 8

const form = /** @type {HTMLFormElement} */ (part('find'))
/** @type {readonly string[]} */
let permissions = []
/** The product that stores the sessions, if the members do not. */
let database = ''
let memberCount = 0
/** @type {Query | undefined} The last search. */
let searched
/** Numbers the searches, because a slow one must not replace the result of a later one. */
let searches = 0

/** @param {import('./page.js').Report} report */
export function updateSessions(report) {
  permissions = report.permissions
  memberCount = report.members.length
  database = report.members.find(({ status }) => status?.database)?.status?.database?.product ?? ''
  part('with-attributes').hidden = !permissions.includes('attributes')
}

/** Repeats the last search, whose result may be out of date. */
export function repeatSearch() {
  if (searched !== undefined) void find(searched)
}

/** The search that the form describes. */
function queryOfForm() {
  const fields = new FormData(form)
  // A signed cookie begins with `s:`.
  const idPrefix = String(fields.get('idPrefix'))
    .trim()
    .replace(/^s(:|%3A)/i, '')
  return { principal: String(fields.get('principal')), idPrefix, attributes: String(fields.get('attributes') ?? '') }
}

/**
 * Asks for no more than the present permissions allow.
 *
 * @param {Query} query
 * @returns {Promise<SessionList>}
 */
function listOf({ principal, idPrefix, attributes }) {
  // A whole id is a secret, and URLs are written to logs.
  const query = permissions.includes('attributes')
    ? { principal, idPrefix: idPrefix.slice(0, ID_LETTERS), attributes }
    : { principal, idPrefix: idPrefix.slice(0, SHOWN_LETTERS) }
  const given = Object.entries(query).filter(([, value]) => value !== '')
  return ask(`api/sessions?${new URLSearchParams([['limit', '20'], ...given])}`)
}

/**
 * @param {Query} query
 * @param {boolean} [isTyped] whether a space around the user's name may have been pasted by mistake
 */
async function find(query, isTyped = false) {
  const search = ++searches
  searched = query
  part('found-table').hidden = true
  part('end-user').hidden = true
  say('Searching …')
  try {
    const list = await listOf(query)
    if (search !== searches) return
    const principal = query.principal.trim()
    if (isTyped && list.sessions.length === 0 && principal !== query.principal) await find({ ...query, principal })
    else showSessions(list, query.principal)
  } catch (error) {
    if (search === searches) say(messageOf(error), true)
  }
}

/**
 * Asks for a change, and then repeats the last search. It does so after a failure too, because the sessions may have ended anyway.
 *
 * @param {string} path
 * @param {object} body
 */
function change(path, body) {
  return ask(path, body).finally(repeatSearch)
}

/** @param {string} text */
function say(text, isProblem = false) {
  part('found').textContent = visible(text)
  part('found').classList.toggle('problem', isProblem)
}

/**
 * @param {SessionList} list
 * @param {string} user
 */
function showSessions({ sessions, more, problems }, user) {
  const count = sessions.length === 1 ? 'One session' : `${sessions.length || 'No'} sessions`
  const rest = problems === undefined ? 'There are more' : `The list may be incomplete: ${problems.join('. ')}`
  say(more ? `${count}. ${rest}` : count, problems !== undefined)
  part('found-table').hidden = sessions.length === 0
  const all = /** @type {HTMLButtonElement} */ (part('end-user'))
  all.hidden = user === '' || !permissions.includes('act')
  all.replaceChildren('Log out ', isolated(spelled(user)), ' everywhere')
  const question = ['Log out ', isolated(spelled(user)), ' on all members? All sessions of this user end.']
  all.onclick = () => act(question, 'Log out', () => logOut(user))
  part('found-rows').replaceChildren(...sessions.map(sessionRow))
}

/** @param {string} principal */
async function logOut(principal) {
  /** @type {import('../admin-service.js').EndUserResult} */
  const { sessions, confirmed } = await change('api/end-user', { principal })
  // The warnings name the user, because another search may have begun meanwhile.
  const user = spelled(principal)
  if (!confirmed) throw new Error(`Some members have not confirmed the logout, so ${user} may still be logged in there`)
  if (sessions === 0)
    throw new Error(`The user ${user} had no session. To see the names of the users, search without a name`)
}

/** @param {MergedSession} session */
function sessionRow(session) {
  const { ref, id, principal = '', idleMs, createdAt, names, attributes, members } = session
  const values = Object.entries(attributes ?? {}).flatMap(([name, value]) => [
    element('dt', name),
    element('dd', value),
  ])
  const row = rowOf(id, {
    User: spelled(principal),
    'Last used': ago(idleMs),
    Created: time(createdAt),
    Attributes: attributes === undefined ? names.join(', ') : element('dl', ...values),
    On: placesOf(members, memberCount) || database,
  })
  if (!permissions.includes('act')) return row
  const end = element('button', 'End')
  end.className = 'danger'
  end.setAttribute('aria-label', visible(`End session ${id}`))
  end.addEventListener('click', () =>
    act(`End the session ${id}? Its user must log in again.`, 'End session', () => change('api/end-session', { ref })),
  )
  row.append(element('td', end))
  return row
}

form.addEventListener('submit', event => {
  event.preventDefault()
  dismiss()
  void find(queryOfForm(), true)
})
