import test from 'ava'
import { EXTERNAL, PERSIST } from '../../conformance/set-ups.js'
import { failedLogouts, unstoredLogouts } from '../../conformance/unstored-logouts.js'

unstoredLogouts(test.serial, PERSIST)
for (const setUp of EXTERNAL) failedLogouts(test.serial, setUp)
