import type { LoadOptions } from '../../examples/demo/load.js'

/**
 * Each request has a connection of its own. A balancer may close an idle connection at any time, for instance at a reload.
 * A browser then repeats the request, but these clients do not, and would count an error that no node caused.
 *
 * 200 such clients send 170 requests a second. One server that has just started must manage them all on a slow machine.
 * If it answers health checks late, the balancer takes it out, and the run measures the machine.
 */
export const LOAD: LoadOptions = { thinkMs: [800, 1_600], reads: 0.4, keepAlive: false }
