import test from 'ava'
import { adapterSuite } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { placeOf } from '../../conformance/session-places.js'
import { EMBEDDED } from '../../conformance/set-ups.js'
import { takeTurns } from '../../helpers/take-turns.js'

// Each test that runs needs members of its own.
takeTurns(2)

for (const setUp of EMBEDDED) {
  const place = placeOf(setUp)
  for (const adapter of adapters) adapterSuite((title, body) => test(`${setUp.name}, ${title}`, body), adapter, place)
}
