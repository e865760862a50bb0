import test from 'ava'
import { sessionsSuite } from './sessions-suite.js'

sessionsSuite(test.serial, 10)
