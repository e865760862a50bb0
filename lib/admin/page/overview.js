// @ts-check
import { act, ask } from './actions.js'
import { Chart } from './charts.js'
import { hasKeys, linkToKeys } from './keys.js'
import { MemberTable } from './member-table.js'
import { bytes, element, part, placesOf, rounded, rowOf, span, visible } from './text.js'

/**
 * @typedef {import('./page.js').Report} Report
 * @typedef {import('../report.js').MemberReport} MemberReport
 */

const CONFLICT = 409
const UNKNOWN = 'unknown'

const sessionsChart = new Chart(part('sessions-chart'), 'Sessions')
const writesChart = new Chart(part('writes-chart'), 'Writes per second')
part('no-charts').hidden = sessionsChart.isShown

/** @type {readonly string[]} */
let permissions = []
/** The name of the member that serves the dashboard. */
let askedBy = ''
/** @type {Map<string, HTMLElement>} */
let sharedRows = new Map()
const memberTable = new MemberTable('members', textsOf, finishRow)
const clientTable = new MemberTable('clients', ({ status }) => {
  const { clients = 0, weight = 0, movedAway = 0, movedHere = 0, returned = 0 } = status?.rebalancing ?? {}
  return [clients, `${weight} %`, movedHere, movedAway, returned].map(figure => figure.toLocaleString())
})

/** Loads the last hour into the charts. If that fails, they start empty. */
export async function loadHistory() {
  const history = await ask('api/history').catch(() => undefined)
  if (history === undefined) return
  sessionsChart.begin(history.atMs, history.sessions)
  writesChart.begin(history.atMs, history.writesPerSecond)
}

/**
 * Updates the overview, even while it is hidden, so that the charts have no gaps.
 *
 * @param {Report} report
 */
export function updateOverview(report) {
  permissions = report.permissions
  askedBy = report.askedBy
  const { members, sessions, writesPerSecond } = report
  const database = members.find(({ status }) => status?.database)?.status?.database?.product
  part('sessions-label').textContent = database ? `Sessions in use (all are in ${database})` : 'Sessions'
  const hasTotals = members.some(({ status }) => status !== undefined)
  part('sessions').textContent = hasTotals ? sessions.toLocaleString() : UNKNOWN
  part('writes').textContent = hasTotals ? rounded(writesPerSecond) : UNKNOWN
  sessionsChart.add(report.atMs, hasTotals ? sessions : null)
  writesChart.add(report.atMs, hasTotals ? writesPerSecond : null)
  memberTable.show(members)
  showRebalancing(members.filter(({ status }) => status?.rebalancing !== undefined))
  showForeign(report)
  showLimits(report)
  showShared(report)
}

/**
 * Keeps only the names and addresses of the members, because their states and the totals may have changed.
 *
 * @param {readonly MemberReport[]} members of the last report
 */
export function showUnknownStates(members) {
  memberTable.show(members.map(member => ({ ...member, status: undefined, problem: UNKNOWN })))
  for (const total of ['sessions', 'writes']) part(total).textContent = UNKNOWN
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
  const rows = new Map(
    shared.map(({ kind, name, summary, limit = '–', members }) => {
      const isLink = permissions.includes('keys') && hasKeys(kind)
      const cells = { Kind: kind, State: summary, Limit: limit, On: placesOf(members, report.members.length) }
      return [`${kind} ${name} ${isLink}`, rowOf(isLink ? linkToKeys(kind, name) : name, cells)]
    }),
  )
  // A row and its link stay in the document, so that the link keeps the focus.
  for (const [id, old] of sharedRows) {
    const cells = rows.get(id)?.querySelectorAll('td')
    if (cells === undefined) {
      old.remove()
      continue
    }
    for (const cell of old.querySelectorAll('td')) cell.remove()
    old.append(...cells)
    rows.set(id, old)
  }
  const body = part('shared-rows')
  for (const [at, row] of [...rows.values()].entries()) {
    if (body.children[at] !== row) body.insertBefore(row, body.children[at] ?? null)
  }
  sharedRows = rows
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
  if (row.querySelector('button') === null)
    row.append(element('td', element('button', 'Weight'), ' ', element('button', 'Drain')))
  const { state, placement, rebalancing } = member.status ?? {}
  const [weightButton, drainButton] = row.querySelectorAll('button')
  if (weightButton === undefined || drainButton === undefined) return
  weightButton.onclick = () => weigh(member)
  drainButton.onclick = () => drain(member)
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

/** @param {MemberReport} member */
async function drain({ id, name }) {
  const text =
    `Drain ${name}? It fails its readiness probe, finishes its requests, hands over its sessions and leaves the cluster. ` +
    'It joins again when its process is restarted.' +
    (name === askedBy ? ' This member serves the dashboard, so you will need that of another member.' : '')
  await act(text, `Drain ${name}`, async () => {
    try {
      await ask('api/drain', { member: id, ifSafe: true })
    } catch (error) {
      if (!(error instanceof Error) || error.cause !== CONFLICT) throw error
      void act(`${error.message}. It is still in service.`, 'Drain anyway', () =>
        ask('api/drain', { member: id, ifSafe: false }),
      )
    }
  })
}

/** @param {MemberReport} member */
async function weigh({ id, name, status }) {
  const text = `Set the weight of ${name}: its share, relative to the other members. The default is 1. With 0, it gets nothing.`
  const [value, max] = status?.rebalancing === undefined ? [status?.weight, 1_000] : [status.clientWeight, 100]
  const input = Object.assign(document.createElement('input'), { type: 'number', required: true })
  Object.assign(input, { min: 0, max, value: value ?? '' })
  const run = () => ask('api/weight', { member: id, weight: input.valueAsNumber })
  await act(text, 'Set the weight', run, element('label', 'Weight ', input))
}
