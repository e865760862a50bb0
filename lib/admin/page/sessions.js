// @ts-check
import { act, ask, messageOf } from './actions.js'
import { ago, element, isolated, part, placesOf, rowOf, time, visible } from './text.js'

/** @typedef {import('../merged-responses.js').MergedSession} MergedSession */

const ID_LETTERS = 12
/** The limit without the permission `attributes`. */
const SHOWN_LETTERS = 8

const form = /** @type {HTMLFormElement} */ (part('find'))
/** @type {readonly string[]} */
let permissions = []
/** The product that stores the sessions, if the members do not. */
let database = ''
let memberCount = 0

/** @param {import('./page.js').Report} report */
export function updateSessions(report) {
  permissions = report.permissions
  memberCount = report.members.length
  database = report.members.find(({ status }) => status?.isInGrid === true)?.status?.database?.product ?? 'Redis'
  part('with-attributes').hidden = !permissions.includes('attributes')
}

async function find() {
  const fields = new FormData(form)
  // A whole id is a secret, and URLs are written to logs. A signed cookie begins with `s:`.
  fields.set(
    'idPrefix',
    String(fields.get('idPrefix'))
      .trim()
      .replace(/^s(:|%3A)/i, '')
      .slice(0, permissions.includes('attributes') ? ID_LETTERS : SHOWN_LETTERS),
  )
  const given = [...fields].flatMap(([name, value]) => (value === '' ? [] : [[name, String(value)]]))
  const query = new URLSearchParams([['limit', '20'], ...given])
  const user = String(fields.get('principal') ?? '')
  try {
    showSessions(await ask(`api/sessions?${query}`), user)
  } catch (error) {
    part('found').textContent = messageOf(error)
  }
}

/**
 * @param {import('../admin-service.js').SessionList} list
 * @param {string} user
 */
function showSessions({ sessions, more, problems }, user) {
  const count = sessions.length === 1 ? 'One session' : `${sessions.length || 'No'} sessions`
  const rest = problems === undefined ? 'There are more' : `The list may be incomplete: ${problems.join('. ')}`
  part('found').classList.toggle('problem', problems !== undefined)
  part('found').textContent = more ? visible(`${count}. ${rest}`) : count
  part('found-table').hidden = sessions.length === 0
  const all = /** @type {HTMLButtonElement} */ (part('end-user'))
  all.hidden = user === '' || !permissions.includes('act')
  all.replaceChildren('Log out ', isolated(user), ' everywhere')
  all.onclick = () =>
    act(['Log out ', isolated(user), ' on all members? All sessions of this user end.'], 'Log out', async () => {
      await ask('api/end-user', { principal: user })
      await find()
    })
  part('found-rows').replaceChildren(...sessions.map(sessionRow))
}

/** @param {MergedSession} session */
function sessionRow(session) {
  const { ref, id, principal = '', idleMs, createdAt, names, attributes, members } = session
  const values = Object.entries(attributes ?? {}).flatMap(([name, value]) => [
    element('dt', name),
    element('dd', value),
  ])
  const row = rowOf(id, {
    User: principal,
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
    act(`End the session ${id}? Its user must log in again.`, 'End session', async () => {
      await ask('api/end-session', { ref })
      row.remove()
    }),
  )
  row.append(element('td', end))
  return row
}

form.addEventListener('submit', event => {
  event.preventDefault()
  void find()
})
