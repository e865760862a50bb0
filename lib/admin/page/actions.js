// @ts-check
import { part, visible } from './text.js'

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
  return error instanceof Error ? error.message : String(error)
}

/**
 * Shows a confirmation dialog, and calls `run` if the user agrees.
 *
 * @param {string} question
 * @param {string} yes
 * @param {() => Promise<unknown>} run
 */
export async function act(question, yes, run) {
  const dialog = /** @type {HTMLDialogElement} */ (part('confirm'))
  const closed = () => new Promise(resolve => dialog.addEventListener('close', resolve, { once: true }))
  // A refusal can arrive while another question is open. One click must not answer both.
  while (dialog.open) await closed()
  part('confirm-text').textContent = visible(question)
  part('confirm-yes').textContent = yes
  dialog.returnValue = 'no'
  dialog.showModal()
  await closed()
  if (dialog.returnValue !== 'yes') return
  part('notice').textContent = ''
  try {
    await run()
  } catch (error) {
    part('notice').textContent = messageOf(error)
  }
}

part('confirm-no').addEventListener('click', () => /** @type {HTMLDialogElement} */ (part('confirm')).close())
