import test from 'ava'
import { backendSuite } from '../../conformance/backend-suite.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

for (const setUp of [...EMBEDDED, ...EXTERNAL]) backendSuite(test.serial, setUp)
