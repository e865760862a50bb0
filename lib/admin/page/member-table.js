// @ts-check
import { element, part, visible } from './text.js'

/** @typedef {import('../report.js').MemberReport} MemberReport */

/** A table with a row for each member. Rows are changed and not replaced, so that a button keeps the focus. */
export class MemberTable {
  /** @type {Map<string, HTMLTableRowElement>} */
  #rows = new Map()
  #body
  #labels
  #textsOf
  #finish

  /**
   * @param {string} id of the table
   * @param {(member: MemberReport) => readonly string[]} textsOf what the cells say, without the first one
   * @param {(member: MemberReport, row: HTMLTableRowElement) => void} [finish] called after each change of a row
   */
  constructor(id, textsOf, finish) {
    const table = /** @type {HTMLTableElement} */ (part(id))
    this.#body = /** @type {HTMLTableSectionElement} */ (table.tBodies[0])
    this.#labels = [...table.querySelectorAll('thead th')].slice(1)
    this.#textsOf = textsOf
    this.#finish = finish
  }

  /** @param {readonly MemberReport[]} members */
  show(members) {
    for (const [id, row] of this.#rows) {
      if (members.some(member => member.id === id)) continue
      row.remove()
      this.#rows.delete(id)
    }
    for (const member of members) {
      const row = this.#rows.get(member.id) ?? this.#add(member)
      const texts = this.#textsOf(member)
      for (const [at] of this.#labels.entries()) {
        const cell = /** @type {HTMLTableCellElement} */ (row.cells[at + 1])
        cell.textContent = visible(texts[at] ?? '')
        // A member that has not responded has only one text, which takes the room of the missing figures.
        cell.hidden = at >= texts.length
        cell.colSpan = at === texts.length - 1 ? this.#labels.length - at : 1
      }
      this.#finish?.(member, row)
    }
  }

  /** @param {MemberReport} member */
  #add({ id, name, host, port }) {
    const row = /** @type {HTMLTableRowElement} */ (element('tr'))
    const head = element('th', name, element('small', `${host}:${port}`))
    head.setAttribute('scope', 'row')
    const cells = this.#labels.map(({ textContent, className }) => {
      const cell = element('td')
      cell.dataset.label = textContent ?? ''
      cell.className = className
      return cell
    })
    row.append(head, ...cells)
    this.#rows.set(id, row)
    this.#body.append(row)
    return row
  }
}
