// AVA loads this module before each test file. Without a seed, fast-check takes one from the clock.
import * as fc from 'fast-check'
import { SEED } from './seed.js'

fc.configureGlobal({ seed: SEED })
