// @ts-check
import { act, ask, messageOf } from './actions.js'
import { Chart } from './charts.js'
import { showKeyNames } from './keys.js'
import { MemberTable } from './member-table.js'
import { ago, bytes, element, part, rounded, rowOf, span, time, visible } from './text.js'

/**
 * @typedef {import('../report.js').ClusterReport & { permissions: readonly string[] }} Report
 * @typedef {import('../report.js').MemberReport} MemberReport
 * @typedef {import('../merged-responses.js').MergedSession} MergedSession
 * @typedef {import('../merged-responses.js').ClusterEvent} ClusterEvent
 */

const REFRESH_MS = 2_000
const CONFLICT = 409
const ID_LETTERS = 12

const heading = /** @type {HTMLElement} */ (document.querySelector('h1'))
const sessionsChart = new Chart(part('sessions-chart'), 'Sessions')
const writesChart = new Chart(part('writes-chart'), 'Writes per second')
part('no-charts').hidden = sessionsChart.isShown

/** @type {readonly string[]} */
let permissions = []
let shownProblems = ''
/** The product that stores the sessions, if the members do not. */
let database = ''
let memberCount = 0
const memberTable = new MemberTable('members', textsOf, finishRow)
const clientTable = new MemberTable('clients', ({ status }) => {
  const { clients = 0, weight = 0, movedAway = 0, movedHere = 0, returned = 0 } = status?.rebalancing ?? {}
  return [clients, `${weight} %`, movedHere, movedAway, returned].map(figure => figure.toLocaleString())
})

async function refresh() {
  if (!document.hidden) {
    try {
      const [report, { events }] = await Promise.all([ask('api/report'), ask('api/events?limit=30')])
      showReport(report)
      showEvents(events)
    } catch (error) {
      showHealth('bad', 'The dashboard gets no response', [messageOf(error)])
    }
  }
  setTimeout(refresh, REFRESH_MS)
}

/** @param {Report} report */
function showReport(report) {
  permissions = report.permissions
  part('with-attributes').hidden = !permissions.includes('attributes')
  part('asked').textContent = `reported by ${report.askedBy}, ${time(report.atMs)}`
  const { problems, members, sessions, writesPerSecond } = report
  const group = members.find(({ status }) => status?.group !== undefined)?.status?.group
  if (group !== undefined) heading.textContent = `Cluster ${visible(group)}`
  const present = members.filter(({ status }) => status !== undefined).length
  const count = present === 1 ? 'One member' : `${present} members`
  if (problems.length === 0) showHealth('good', `All is well. ${count}`, [])
  else
    showHealth('bad', problems.length === 1 ? 'There is a problem' : `There are ${problems.length} problems`, problems)
  const inGrid = members.find(({ status }) => status?.isInGrid === true)?.status
  database = inGrid?.database?.product ?? 'Redis'
  part('sessions-label').textContent = inGrid ? `Sessions in use (all are in ${database})` : 'Sessions'
  part('sessions').textContent = sessions.toLocaleString()
  part('writes').textContent = rounded(writesPerSecond)
  sessionsChart.add(report.atMs, sessions)
  writesChart.add(report.atMs, writesPerSecond)
  memberCount = members.length
  memberTable.show(members)
  showRebalancing(members.filter(({ status }) => status?.rebalancing !== undefined))
  showForeign(report)
  showLimits(report)
  showShared(report)
}

/** @param {Report} report */
function showLimits({ limits = [] }) {
  part('limits').hidden = limits.length === 0
  const rows = limits.map(({ title, summary, used, max, evicts, member }) => {
    const meter = element('meter')
    const share = used / (max ?? Infinity)
    // A limit that evicts is meant to be full, so its bar does not change its color.
    Object.assign(meter, { value: share, ariaLabel: title }, !evicts && { low: 0.8, high: 0.95, optimum: 0 })
    const full = max === undefined ? '–' : element('span', meter, ` ${Math.floor(share * 100)} %`)
    return rowOf(title, { Used: summary, Full: full, 'Fullest member': member })
  })
  part('limit-rows').replaceChildren(...rows)
}

/** @param {Report} report */
function showShared(report) {
  const shared = [...(report.shared ?? []), ...(report.realtime ?? [])]
  part('shared').hidden = shared.length === 0
  const rows = shared.map(({ kind, name, summary, limit = '–', members }) =>
    rowOf(name, { Kind: kind, State: summary, Limit: limit, On: placesOf(members) }),
  )
  part('shared-rows').replaceChildren(...rows)
  showKeyNames(shared, permissions)
}

/** @param {readonly string[]} members */
function placesOf(members) {
  return members.length === memberCount && memberCount > 1 ? 'all members' : members.join(', ')
}

/** @param {Report} report */
function showForeign({ foreign }) {
  part('foreign').hidden = foreign === undefined
  if (foreign === undefined) return
  const { product, members, sessions, isLeaving } = foreign
  const servers = members.map(({ address, isSilent }) => visible(address) + (isSilent ? ' does not respond' : ''))
  part('foreign-title').textContent = `${product} servers`
  part('foreign-servers').replaceChildren(...(servers.length > 0 ? servers : ['None']).map(text => element('li', text)))
  part('foreign-sessions').textContent =
    `${isLeaving ? `Leaving ${product}. Old sessions left` : 'Shared sessions'}: ${sessions.toLocaleString()}`
}

/** @param {readonly MemberReport[]} members the members that have a rebalancer */
function showRebalancing(members) {
  part('rebalancing').hidden = members.length === 0
  clientTable.show(members)
  const isOn = members.some(({ status }) => status?.rebalancing?.isOn === true)
  const stopped = members.filter(({ status }) => status?.rebalancing?.stopped !== undefined)
  part('rebalancing-state').textContent = !isOn
    ? 'Disabled: every client stays on its member.'
    : stopped.length > 0
      ? `Stopped on ${stopped.map(({ name }) => name).join(' and ')}. Repair the load balancer, and try again.`
      : 'Clients of the last minute. A member with more than its share moves some to the others.'
  const button = /** @type {HTMLButtonElement} */ (part('rebalancing-switch'))
  button.hidden = !permissions.includes('act')
  button.textContent = !isOn ? 'Enable' : stopped.length > 0 ? 'Try again' : 'Disable'
  button.onclick = () => switchRebalancing(!isOn || stopped.length > 0)
}

/** @param {boolean} isOn */
async function switchRebalancing(isOn) {
  const text = isOn ? 'Enable rebalancing on all members?' : 'Disable rebalancing on all members?'
  await act(text, isOn ? 'Enable rebalancing' : 'Disable rebalancing', () => ask('api/rebalancing', { isOn }))
}

/**
 * @param {'good' | 'bad'} kind
 * @param {string} verdict
 * @param {readonly string[]} problems
 */
function showHealth(kind, verdict, problems) {
  part('health').className = kind
  // Screen readers announce each change of this text, so it is written only if it differs.
  if (part('verdict').textContent !== verdict) part('verdict').textContent = verdict
  document.title = (problems.length === 0 ? '' : `(${problems.length}) `) + heading.textContent
  if (shownProblems === problems.join()) return
  shownProblems = problems.join()
  part('problems').replaceChildren(...problems.map(text => element('li', text)))
}

/** @param {NonNullable<MemberReport['status']>} status */
function stateOf({ state, fresh, startupProblem }) {
  if (state === 'ready' && startupProblem !== undefined) return 'not ready'
  return fresh || state === 'joining' ? state : 'catching up'
}

/** @param {MemberReport} member */
function textsOf({ status, problem, behind }) {
  if (status === undefined) return [problem ?? '']
  const { load } = status
  return [
    stateOf(status),
    copyOf(status, behind),
    status.sessions.toLocaleString(),
    rounded(status.writesPerSecond),
    `${Math.round(load.eventLoop * 100)} %`,
    `${Math.round(load.delayMs)} ms`,
    bytes(load.rssBytes),
    span(status.uptimeSeconds),
    status.version,
  ]
}

/**
 * @param {MemberReport} member
 * @param {HTMLTableRowElement} row
 */
function finishRow(member, row) {
  row.cells[1]?.classList.toggle('problem', member.isSilent)
  if (row.querySelector('button') === null) {
    const [weightButton, drainButton] = [element('button', 'Weight'), element('button', 'Drain')]
    weightButton.addEventListener('click', () => weigh(member))
    drainButton.addEventListener('click', () => drain(member))
    row.append(element('td', weightButton, ' ', drainButton))
  }
  const { state, placement, rebalancing } = member.status ?? {}
  const [weightButton, drainButton] = row.querySelectorAll('button')
  if (weightButton === undefined || drainButton === undefined) return
  drainButton.hidden = !permissions.includes('act') || state !== 'ready'
  weightButton.hidden = drainButton.hidden || (placement === undefined && rebalancing === undefined)
}

/**
 * @param {NonNullable<MemberReport['status']>} status
 * @param {number | undefined} behind
 */
function copyOf({ placement, isInGrid, foreign }, behind) {
  if (foreign !== undefined && !foreign.isLeaving) return `shared with ${foreign.product}`
  if (isInGrid === true) return 'cache only'
  if (placement !== undefined) return `${Math.round((placement.held * 100) / placement.partitions)} % of all sessions`
  if (behind === undefined) return '–'
  return behind === 0 ? 'complete' : `${behind.toLocaleString()} writes behind`
}

/** @param {readonly ClusterEvent[]} events */
function showEvents(events) {
  part('no-events').hidden = events.length > 0
  part('events').replaceChildren(
    ...events.map(({ atMs, level, text }) => {
      const item = element('li', element('time', time(atMs)), element('span', text))
      if (level === 'problem') item.className = 'problem'
      return item
    }),
  )
}

/** @param {MemberReport} member */
async function drain({ id, name }) {
  const text =
    `Drain ${name}? It fails its readiness probe, finishes its requests, hands over its sessions and leaves the cluster. ` +
    'It joins again when its process is restarted.'
  await act(text, `Drain ${name}`, async () => {
    try {
      await ask('api/drain', { member: id, ifSafe: true })
    } catch (error) {
      if (!(error instanceof Error) || error.cause !== CONFLICT) throw error
      await act(`${error.message}. It is still in service.`, 'Drain anyway', () => ask('api/drain', { member: id }))
    }
  })
}

/** @param {MemberReport} member */
async function weigh({ id, name }) {
  const text = `Set the weight of ${name}: its share, relative to the other members. The default is 1. With 0, it gets nothing.`
  const weight = /** @type {HTMLInputElement} */ (part('confirm-weight').querySelector('input'))
  part('confirm-weight').hidden = false
  await act(text, 'Set the weight', () => ask('api/weight', { member: id, weight: weight.valueAsNumber }))
  part('confirm-weight').hidden = true
  // All confirmations share one form, which an invalid weight would block.
  weight.value = '1'
}

const form = /** @type {HTMLFormElement} */ (part('find'))

async function find() {
  const fields = new FormData(form)
  // A whole id is a secret, and URLs are written to logs. A signed cookie begins with `s:`.
  fields.set(
    'idPrefix',
    String(fields.get('idPrefix'))
      .trim()
      .replace(/^s(:|%3A)/i, '')
      .slice(0, ID_LETTERS),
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
  part('found').textContent = more ? `${count}. ${rest}` : count
  part('found-table').hidden = sessions.length === 0
  const all = /** @type {HTMLButtonElement} */ (part('end-user'))
  all.hidden = user === '' || !permissions.includes('act')
  all.textContent = `Log out ${visible(user)} everywhere`
  all.onclick = () =>
    act(`Log out ${user} on all members? All sessions of this user end.`, 'Log out', async () => {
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
    On: placesOf(members) || database,
  })
  if (!permissions.includes('act')) return row
  const end = element('button', 'End')
  end.className = 'danger'
  end.setAttribute('aria-label', `End session ${id}`)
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

// If the history of the last hour cannot be loaded, the charts start empty.
const history = await ask('api/history').catch(() => undefined)
if (history !== undefined) {
  sessionsChart.begin(history.atMs, history.sessions)
  writesChart.begin(history.atMs, history.writesPerSecond)
}
void refresh()
