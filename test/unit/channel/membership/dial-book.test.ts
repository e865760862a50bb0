import test from 'ava'
import { DialBook } from '../../../../lib/channel/membership/dial-book.js'
import { SimRandom } from '../../../../lib/testing/sim-random.js'

test('dials to dead hosts do not hold up the dial to a member that has dialled us', t => {
  const book = new DialBook(new SimRandom('1'), {
    atOnceMax: 2,
    entriesMax: 10,
    backOffMinMs: 1_000,
    backOffMaxMs: 2_000,
  })
  const taken = (): (string | undefined)[] => [book.take(0)?.host, book.take(0)?.host, book.take(0)?.host]
  for (const host of ['dead1', 'dead2', 'dead3']) book.want({ host, port: 1 }, undefined, 0)
  t.deepEqual(taken(), ['dead1', 'dead2', undefined])
  for (const host of ['new1', 'new2']) book.want({ host, port: 1 }, host, 0, 'greeted')
  t.deepEqual(taken(), ['new1', undefined, undefined])
  book.finished({ host: 'new1', port: 1 }, true, 0)
  t.deepEqual(taken(), ['new2', undefined, undefined])
})
