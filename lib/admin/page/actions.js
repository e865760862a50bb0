// @ts-check
import { element, part, visible } from './text.js'

const dialog = /** @type {HTMLDialogElement} */ (part('confirm'))

/** The cause of a failure if neither the handler nor a check of the login has responded. */
export const NO_RESPONSE = 0
export const FORBIDDEN = 403
const UNAUTHORIZED = 401
/** Both exceed the time for which a member waits for the others. */
const GET_MS = 10_000
const POST_MS = 60_000
/** No pointer can answer a question for this long, which exceeds the usual time of a double click or tap. */
const OPENING_MS = 600
const LOG_IN = 'If your login has expired, reload the page to log in again'

/**
 * Calls the REST API. A failure rejects with a message for the user, and with the HTTP status as its cause.
 *
 * @param {string} path
 * @param {object} [body] makes the request a POST
 */
export async function ask(path, body) {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const signal = AbortSignal.timeout(body === undefined ? GET_MS : POST_MS)
  const silence = () => {
    throw new Error('The server does not respond', { cause: NO_RESPONSE })
  }
  const response = await fetch(path, { signal, redirect: 'manual', ...(body && post) }).catch(silence)
  const { ok, status, type } = response
  const answer = await response.json().catch(error => (error instanceof SyntaxError ? undefined : silence()))
  if (ok && answer !== undefined) return answer
  // The application's own check of the login may also redirect to its form, or send that form.
  if (ok || type === 'opaqueredirect' || status === UNAUTHORIZED || status === FORBIDDEN)
    throw new Error(`${answer?.error ?? 'The request was refused'}. ${LOG_IN}`, { cause: FORBIDDEN })
  if (answer?.error !== undefined) throw new Error(answer.error, { cause: status })
  throw new Error(`The server responded with status ${status}`, { cause: NO_RESPONSE })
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
 * @param {HTMLElement} [field] an input with its label
 */
export async function act(question, yes, run, field) {
  const closed = () => new Promise(resolve => dialog.addEventListener('close', resolve, { once: true }))
  // A refusal can arrive while another question is open. One click must not answer both.
  while (dialog.open) await closed()
  part('confirm-text').replaceChildren(element('span', ...[question].flat()))
  part('confirm-yes').textContent = visible(yes)
  if (field !== undefined) part('confirm-text').after(field)
  dialog.returnValue = 'no'
  dialog.classList.add('opening')
  const timer = setTimeout(() => dialog.classList.remove('opening'), OPENING_MS)
  dialog.showModal()
  await closed()
  clearTimeout(timer)
  field?.remove()
  if (dialog.returnValue !== 'yes') return
  part('notice').textContent = ''
  const waiting = element('div', `${yes}: waiting for the members …`)
  part('waiting').append(waiting)
  try {
    await run()
  } catch (error) {
    part('notice').textContent = messageOf(error)
    part('notice').scrollIntoView({ block: 'nearest' })
  }
  waiting.remove()
}

/** Cancels an open question and removes the last failure, because both belong to the view or the search that the user has left. */
export function dismiss() {
  dialog.close()
  part('notice').textContent = ''
}

part('confirm-no').addEventListener('click', () => dialog.close())
// A question can open under the pointer, and the system may allow a double click more time than OPENING_MS.
dialog.addEventListener(
  'click',
  event => {
    if (event.detail < 2) return
    event.preventDefault()
    event.stopPropagation()
  },
  { capture: true },
)
// A held key would answer the question that it has opened.
addEventListener('keydown', event => {
  if (event.key === 'Enter' && event.repeat) event.preventDefault()
})
