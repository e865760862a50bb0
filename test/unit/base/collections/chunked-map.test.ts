import test from 'ava'
import { ChunkedMap } from '../../../../lib/base/collections/chunked-map.js'

test('a chunked map finds each of more keys than one chunk takes, and a loop over them ends while keys are added', t => {
  const map = new ChunkedMap<{ n: number }>()
  for (let n = 0; n < 70_000; n++) map.add(`${n}`, { n })
  t.deepEqual([map.size, map.get('0'), map.get('69999'), map.get('none')], [70_000, { n: 0 }, { n: 69_999 }, undefined])
  let visits = 0
  for (const key of map.keys()) {
    map.delete(key)
    map.add(`new ${key}`, { n: visits++ })
  }
  t.deepEqual([visits, map.size, map.get('69999'), map.get('new 69999')], [70_000, 70_000, undefined, { n: 69_999 }])
})
