import test from 'ava'
import { applicationsSuite } from './applications-suite.js'
import { sessionsSuite } from './sessions-suite.js'

sessionsSuite(test.serial, 9)
applicationsSuite(test.serial, 9)
