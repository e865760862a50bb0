import { adaptersOn } from './adapters.js'

adaptersOn('delta with disks')
