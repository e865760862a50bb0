import { adaptersOn } from './adapters.js'

adaptersOn('backup')
