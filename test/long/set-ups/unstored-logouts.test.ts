import test from 'ava'
import { EXTERNAL, PERSIST } from '../../conformance/set-ups.js'
import { failedLogouts, overlappedLogouts, unstoredLogouts } from '../../conformance/unstored-logouts.js'

unstoredLogouts(test.serial, PERSIST)
for (const setUp of EXTERNAL) {
  failedLogouts(test.serial, setUp)
  overlappedLogouts(test.serial, setUp)
}
