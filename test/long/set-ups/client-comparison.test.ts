import test from 'ava'
import { compareClients } from '../../conformance/client-comparison.js'
import { ADAPTER_SHOPS, SHOPS } from '../../conformance/compared-shops.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'
import { SEED, sampleOf } from '../../helpers/seed.js'

const setUps = [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]

for (const [row, setUp] of setUps.entries()) {
  const hasOwners = setUp.kind === 'backup' || setUp.kind === 'servers'
  // The other adapters share their code with those in SHOPS, so each gets one set-up.
  const shops = [
    ...SHOPS.filter((_, at) => sampleOf(setUps, at).includes(setUp)),
    ...ADAPTER_SHOPS.filter((_, at) => (at + SEED) % setUps.length === row),
  ]
  for (const [at, shop] of shops.entries()) {
    // Only with three owners does a confirmed write leave one of them behind.
    const sessions = hasOwners ? { backupCopies: (at + row) % 3 === 0 ? 1 : 2 } : {}
    const seed = SEED + 1_000 * row + 10 * at
    test.serial(`${setUp.name}, ${shop.name}: each client gets the same results as with express-session`, async t =>
      compareClients(t, await setUp.start(t, { sessions }), shop, seed),
    )
  }
}
