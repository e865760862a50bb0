import test from 'ava'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { backendSuite } from '../../conformance/backend-suite.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

acrossSetUps(test.serial, [...EMBEDDED, ...EXTERNAL], backendSuite)
