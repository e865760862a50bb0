// @ts-check
import { FORBIDDEN, messageOf, NO_RESPONSE } from './actions.js'
import { element, part } from './text.js'

const list = part('problems')
const toggle = part('all-problems')
let shownProblems = ''

/**
 * Shows the verdict, which is above every view.
 *
 * @param {import('./page.js').Report} report
 */
export function updateHealth({ problems, members }) {
  const present = members.filter(({ status }) => status !== undefined).length
  if (problems.length === 0) show('good', `All is well. ${present === 1 ? 'One member' : `${present} members`}`, [])
  else show('bad', problems.length === 1 ? 'There is a problem' : `There are ${problems.length} problems`, problems)
}

/**
 * Shows why there is no report.
 *
 * @param {unknown} error of `ask`
 * @param {string | undefined} member the one that sent the last report
 */
export function showFailure(error, member) {
  const cause = error instanceof Error ? error.cause : undefined
  const reason = messageOf(error)
  if (cause !== NO_RESPONSE)
    return show('bad', `The dashboard has no ${cause === FORBIDDEN ? 'access' : 'report'}`, [reason])
  const hint = `. ${member}, which served this page, may be stalled, drained or stopped. Use another member`
  show('bad', 'The dashboard gets no response', [member === undefined ? reason : reason + hint])
}

/** How many problems the verdict lists. */
export function problemCount() {
  return list.childElementCount
}

/**
 * @param {'good' | 'bad'} kind
 * @param {string} verdict
 * @param {readonly string[]} problems
 */
function show(kind, verdict, problems) {
  part('health').className = kind
  // Screen readers announce each change of this text, so it is written only if it differs.
  if (part('verdict').textContent !== verdict) part('verdict').textContent = verdict
  if (shownProblems === problems.join()) return
  shownProblems = problems.join()
  list.replaceChildren(...problems.map(text => element('li', text)))
  if (problems.length === 0) expand(false)
  offerToggle()
}

function isExpanded() {
  return toggle.getAttribute('aria-expanded') === 'true'
}

/** @param {boolean} showsAll */
function expand(showsAll) {
  toggle.setAttribute('aria-expanded', String(showsAll))
  toggle.textContent = showsAll ? 'Show less' : 'Show all'
}

/** The style sheet cuts the list after a few lines. The button is needed only if that hides something. */
function offerToggle() {
  toggle.hidden = !isExpanded() && list.scrollHeight <= list.clientHeight
}

toggle.addEventListener('click', () => {
  expand(!isExpanded())
  // The expanded list does not stick to the top of the window.
  if (isExpanded()) scrollTo(0, 0)
})
new ResizeObserver(offerToggle).observe(list)
