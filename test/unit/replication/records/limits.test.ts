import test from 'ava'
import { SmallMap } from '../../../../lib/base/collections/small-map.js'
import { checkLimits } from '../../../../lib/replication/records/limits.js'

test('the error for a large value names the attribute without the library’s prefix', t => {
  for (const name of ['photo', '\u0000@shop\u0000photo']) {
    const writes = new SmallMap<Uint8Array | undefined>()
    writes.set(name, new Uint8Array(1_048_577))
    t.throws(() => checkLimits(writes, undefined), {
      code: 'MESSAGE_TOO_LARGE',
      message: 'The value of "photo" has 1048577 bytes; the limit is 1048576',
    })
  }
})
