import test from 'ava'
import { EntryTable } from '../../../../lib/state/entries/entry-table.js'

test('a table finds each of more keys than one page takes, and a loop over them ends while keys are added', t => {
  const table = new EntryTable(1)
  const winnerOf = (key: string): string | undefined => {
    const row = table.row(key)
    return row === undefined ? undefined : table.winner(row)
  }
  for (let n = 0; n < 70_000; n++) table.add(`${n}`, `old#${n}`)
  t.deepEqual([table.size, ...['0', '69999', 'none'].map(winnerOf)], [70_000, 'old#0', 'old#69999', undefined])
  let visits = 0
  for (const row of table.rows()) {
    const key = table.key(row)
    table.delete(row, key)
    table.add(`new ${key}`, `new#${visits++}`)
  }
  t.deepEqual([visits, table.size, ...['69999', 'new 69999'].map(winnerOf)], [70_000, 70_000, undefined, 'new#69999'])
})
