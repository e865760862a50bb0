// @ts-check
import { part } from './text.js'

/**
 * @typedef {keyof typeof TITLES} View
 * @typedef {{ readonly kind: string, readonly name: string }} KeysName
 * @typedef {{ readonly view: View, readonly keysName?: KeysName }} Address
 */

const TITLES = { overview: 'Overview', sessions: 'Sessions', keys: 'Keys', events: 'Events' }
const VIEWS = /** @type {View[]} */ (Object.keys(TITLES))
/** Addresses are fragments, because the handler can be mounted under any path. The slash keeps them apart from the ids of elements. */
const KEYS_ADDRESS = /^#\/keys\/(map|counters|presence)\/([\w.:-]{1,64})$/

/** @type {HTMLElement | undefined} The link by which the user has left the overview. */
let exit

/**
 * What the address asks for. An unknown address means the overview.
 *
 * @returns {Address}
 */
export function currentAddress() {
  const [, kind, name] = KEYS_ADDRESS.exec(location.hash) ?? []
  if (kind !== undefined && name !== undefined) return { view: 'keys', keysName: { kind, name } }
  return { view: VIEWS.find(view => location.hash === `#/${view}`) ?? 'overview' }
}

/**
 * The address of a name's keys. Keys and search terms can be secrets, so no address has them.
 *
 * @param {KeysName} keysName
 */
export function addressOfKeys({ kind, name }) {
  return `#/keys/${kind}/${name}`
}

/**
 * Shows one view, and hides the others.
 *
 * @param {View} shown
 * @param {boolean | undefined} maySeeKeys undefined until the first report arrives
 */
export function showView(shown, maySeeKeys) {
  for (const view of VIEWS) {
    part(`${view}-view`).hidden = view !== shown || (view === 'keys' && maySeeKeys !== true)
    if (view === shown) part(`${view}-link`).setAttribute('aria-current', 'page')
    else part(`${view}-link`).removeAttribute('aria-current')
  }
  part('keys-link').hidden = maySeeKeys !== true
  part('keys-refused').hidden = shown !== 'keys' || maySeeKeys !== false
  part('view-title').textContent = TITLES[shown]
}

/** Moves the focus to the heading of the view. On the way back to the overview, it returns to the link that the user followed. */
export function focusView() {
  if (exit?.isConnected && !part('overview-view').hidden) return exit.focus()
  part('view-title').focus({ preventScroll: true })
  scrollTo(0, 0)
}

/**
 * The document's title in the current view.
 *
 * @param {string} cluster its name
 */
export function titleOf(cluster) {
  const { view } = currentAddress()
  return view === 'overview' ? cluster : `${TITLES[view]} – ${cluster}`
}

// The browser would restore the position before the view has changed.
history.scrollRestoration = 'manual'
document.addEventListener('click', ({ target }) => {
  if (target instanceof HTMLAnchorElement) exit = part('overview-view').contains(target) ? target : undefined
})
