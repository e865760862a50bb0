// @ts-check
import { element, part, visible } from './text.js'

const dialog = /** @type {HTMLDialogElement} */ (part('confirm'))

/**
 * Calls the REST API. A failure rejects with a message for the user, and with the HTTP status as its cause.
 *
 * @param {string} path
 * @param {object} [body] makes the request a POST
 */
export async function ask(path, body) {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(path, body === undefined ? {} : init)
  const answer = await response.json().catch(() => ({ error: `The server responded with status ${response.status}` }))
  if (!response.ok) throw new Error(answer.error, { cause: response.status })
  return answer
}

/** @param {unknown} error */
export function messageOf(error) {
  return visible(error instanceof Error ? error.message : String(error))
}

/**
 * Shows a confirmation dialog, and calls `run` if the user agrees.
 *
 * @param {string | readonly (string | Node)[]} question
 * @param {string} yes
 * @param {() => Promise<unknown>} run
 */
export async function act(question, yes, run) {
  const closed = () => new Promise(resolve => dialog.addEventListener('close', resolve, { once: true }))
  // A refusal can arrive while another question is open. One click must not answer both.
  while (dialog.open) await closed()
  part('confirm-text').replaceChildren(element('span', ...[question].flat()))
  part('confirm-yes').textContent = visible(yes)
  dialog.returnValue = 'no'
  dialog.showModal()
  await closed()
  if (dialog.returnValue !== 'yes') return
  part('notice').textContent = ''
  try {
    await run()
  } catch (error) {
    part('notice').textContent = messageOf(error)
    part('notice').scrollIntoView({ block: 'nearest' })
  }
}

/** Cancels an open question and removes the last failure, because both belong to the view that the user has left. */
export function dismiss() {
  dialog.close()
  part('notice').textContent = ''
}

part('confirm-no').addEventListener('click', () => dialog.close())
