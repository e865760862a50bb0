import { adaptersOn } from './adapters.js'

adaptersOn('servers')
