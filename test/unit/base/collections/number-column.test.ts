import test from 'ava'
import { NumberColumn } from '../../../../lib/base/collections/number-column.js'

test('a column keeps all numbers while it grows', t => {
  const column = new NumberColumn(rows => new Float64Array(rows))
  for (let row = 0; row < 50_000; row++) {
    column.set(row, row + 0.5)
    if (row % 3 === 0) column.set(row >> 1, -row)
  }
  const model: number[] = []
  for (let row = 0; row < 50_000; row++) {
    model[row] = row + 0.5
    if (row % 3 === 0) model[row >> 1] = -row
  }
  t.true(model.every((value, row) => column.get(row) === value))
})
