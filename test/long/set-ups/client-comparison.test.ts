import test from 'ava'
import { compareClients } from '../../conformance/client-comparison.js'
import { SHOPS } from '../../conformance/compared-shops.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

const SEED = 1
let count = 0

for (const setUp of [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]) {
  const hasOwners = setUp.kind === 'backup' || setUp.kind === 'servers'
  for (const [at, shop] of SHOPS.entries()) {
    // Only with three owners does a confirmed write leave one of them behind.
    const sessions = hasOwners ? { backupCopies: at % 3 === 2 ? 1 : 2 } : {}
    const seed = SEED + 100 * count++
    test.serial(`${setUp.name}, ${shop.name}: each client gets the same results as with express-session`, async t =>
      compareClients(t, await setUp.start(t, { sessions }), shop, { seed, numRuns: 1 }),
    )
  }
}
