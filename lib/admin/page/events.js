// @ts-check
import { ask, messageOf } from './actions.js'
import { element, part, time } from './text.js'

/** @typedef {import('../merged-responses.js').ClusterEvent} ClusterEvent */

let isLoading = false

/** Loads and shows the latest events. */
export async function refreshEvents() {
  // A silent member delays the response for longer than the time between two refreshes.
  if (isLoading) return
  isLoading = true
  try {
    showEvents((await ask('api/events?limit=100')).events)
    part('events-failure').textContent = ''
  } catch (error) {
    const text = `The events cannot be loaded: ${messageOf(error)}`
    if (part('events-failure').textContent !== text) part('events-failure').textContent = text
  } finally {
    isLoading = false
  }
}

/** @param {readonly ClusterEvent[]} events */
function showEvents(events) {
  part('no-events').hidden = events.length > 0
  const items = events.map(({ atMs, level, text }) => {
    const item = element('li', element('time', time(atMs)), element('span', text))
    if (level === 'problem') item.className = 'problem'
    return item
  })
  // Replacing the items would undo a selection of text.
  if (items.map(({ textContent }) => textContent).join('') === part('events').textContent) return
  part('events').replaceChildren(...items)
}
