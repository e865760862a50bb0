import widthOf from 'fast-string-width'
import { printable, type Terminal } from './terminal.js'

/** A column of a table. */
export interface Column<Row> {
  readonly title: string
  /** Numbers stand on the right. */
  readonly isNumber?: true
  cell(row: Row): string
}

const GAP = '  '

/** Aligns rows in columns. Lines that are longer than `width`, by default that of the terminal, are cut. */
export function tableOf<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  terminal: Terminal,
  width: number = terminal.columns,
): string[] {
  const cells = rows.map(row => columns.map(column => printable(column.cell(row))))
  const widths = columns.map(({ title }, at) =>
    cells.reduce((most, line) => Math.max(most, widthOf(line[at] ?? '')), widthOf(title)),
  )
  const lineOf = (line: readonly string[]): string => {
    const padded = line.map((cell, at) => {
      // One long key would otherwise add its length to every line.
      if (at === line.length - 1 && columns[at]?.isNumber !== true) return cell
      const space = ' '.repeat((widths[at] ?? 0) - widthOf(cell))
      return columns[at]?.isNumber === true ? space + cell : cell + space
    })
    const text = [...padded.join(GAP).trimEnd()]
    return text.length > width ? `${text.slice(0, width - 1).join('')}…` : text.join('')
  }
  return [terminal.style('dim', lineOf(columns.map(({ title }) => title))), ...cells.map(lineOf)]
}
