import type { LoadOptions } from '../../examples/demo/load.js'

/**
 * Each request has a connection of its own. A balancer may close an idle connection at any time, for instance at a reload.
 * A browser then repeats the request, but these clients do not, and would count an error that no node caused.
 *
 * 200 such clients send 170 requests a second, at times all to one server that has just started. On a slow machine they would
 * queue up there for longer than any timeout, together with the health checks. `requestsMax` keeps that queue short.
 */
export const LOAD: LoadOptions = { thinkMs: [800, 1_600], reads: 0.4, keepAlive: false, requestsMax: 16 }
