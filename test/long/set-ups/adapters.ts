import test from 'ava'
import { adapterSuite } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { placeOf } from '../../conformance/session-places.js'
import type { EmbeddedSetUp } from '../../conformance/set-ups.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

/** Runs the suite of the adapters on one set-up. Each set-up has its own test file, because all tests of a file run at once. */
export function adaptersOn(name: string): void {
  const setUp = EMBEDDED.find(one => one.name === name) as EmbeddedSetUp
  for (const adapter of adapters) adapterSuite(test, adapter, placeOf(setUp))
}
