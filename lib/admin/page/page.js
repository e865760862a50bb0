// @ts-check
import { ask, dismiss, NO_RESPONSE } from './actions.js'
import { refreshEvents } from './events.js'
import { problemCount, showFailure, updateHealth } from './health.js'
import { openKeys, updateKeys } from './keys.js'
import { loadHistory, showUnknownStates, updateOverview } from './overview.js'
import { repeatSearch, updateSessions } from './sessions.js'
import { part, time, visible } from './text.js'
import { currentAddress, focusView, showView, titleOf } from './views.js'

/** @typedef {import('../report.js').ClusterReport & { permissions: readonly string[] }} Report */

const REFRESH_MS = 2_000
/** A member waits 3 s for a silent one, and then still responds. */
const SILENT_MS = 5_000

const heading = /** @type {HTMLElement} */ (document.querySelector('h1'))
/** @type {boolean | undefined} */
let maySeeKeys
/** @type {Report | undefined} */
let lastReport

/** Every view needs the report, for the verdict. */
async function refresh() {
  if (!document.hidden) {
    if (currentAddress().view === 'events') void refreshEvents()
    try {
      showReport(await watched(ask('api/report')))
    } catch (error) {
      showNoReport(error)
    }
    showTitle()
  }
  setTimeout(refresh, REFRESH_MS)
}

/**
 * Says so while a response is overdue.
 *
 * @template T
 * @param {Promise<T>} request
 */
function watched(request) {
  const timer = setTimeout(showNoReport, SILENT_MS, new Error('The server does not respond', { cause: NO_RESPONSE }))
  return request.finally(() => clearTimeout(timer))
}

/** @param {unknown} error */
function showNoReport(error) {
  showFailure(error, lastReport?.askedBy)
  showUnknownStates(lastReport?.members ?? [])
  showTitle()
}

/** @param {Report} report */
function showReport(report) {
  lastReport = report
  part('asked').textContent = visible(`reported by ${report.askedBy}, ${time(report.atMs)}`)
  const group = report.members.find(({ status }) => status !== undefined)?.status?.group
  if (group !== undefined) heading.textContent = `Cluster ${visible(group)}`
  updateHealth(report)
  updateOverview(report)
  updateSessions(report)
  updateKeys(report)
  if (maySeeKeys === report.permissions.includes('keys')) return
  maySeeKeys = report.permissions.includes('keys')
  followAddress()
}

function followAddress() {
  const { view, keysName } = currentAddress()
  showView(view, maySeeKeys)
  showTitle()
  if (view === 'sessions') repeatSearch()
  if (view === 'keys' && maySeeKeys === true) openKeys(keysName)
  if (view === 'events') void refreshEvents()
}

function showTitle() {
  document.title = (problemCount() === 0 ? '' : `(${problemCount()}) `) + titleOf(heading.textContent ?? '')
}

addEventListener('hashchange', () => {
  dismiss()
  followAddress()
  focusView()
})
followAddress()
await watched(loadHistory())
void refresh()
