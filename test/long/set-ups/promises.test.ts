import test from 'ava'
import { backendSuite } from '../../conformance/backend-suite.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

for (const setUp of EMBEDDED) backendSuite(test.serial, setUp)
