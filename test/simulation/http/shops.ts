import type { Server } from 'node:http'
import { type Cluster, createCluster, type Interceptor, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { get, type HttpResponse, type Jar } from './memory-http.js'
import { type Api, type Page, shop } from './shop.js'

/** A response, with the page if it was a success. */
export type Shown = HttpResponse & Page

/** Rarely needed options of the servers. */
export interface Extras {
  readonly catchUpMs?: number
  readonly interceptors?: Interceptor[]
}

/** Simulated servers of the shop. One that is started as `a@2` has the name `a`, and a host of its own. */
export class Shops {
  readonly group: SimCluster<{ readonly cluster: Cluster; readonly server: Server }>

  constructor(
    seed: number,
    sessionsOf: (name: string) => SessionsOptions = () => ({}),
    api: Api = 'middleware',
    { catchUpMs, interceptors = [] }: Extras = {},
  ) {
    this.group = new SimCluster({
      seed,
      async launch({ name, runtime }) {
        const cluster = await createCluster({
          name: name.split('@')[0]!,
          runtime,
          interceptors,
          sessions: sessionsOf(name),
        })
        return {
          cluster,
          server: shop(cluster, api, () => Buffer.from(runtime.random.bytes(24)).toString('base64url'), catchUpMs),
        }
      },
    })
  }

  /** Sends a request. Somebody else must let the time run. The result hangs up. */
  send(name: string, path: string, jar: Jar, done: (shown: Shown) => void): () => void {
    let isDone = false
    let hangUp: (() => void) | undefined
    this.group.member(name).runtime.process.enter(() => {
      hangUp = get(this.group.node(name).server, path, jar, response => {
        if (!isDone) done({ ...response, ...(response.status === 200 && JSON.parse(response.body)) })
        isDone = true
      })
    })
    return () => hangUp?.()
  }

  /** Lets the time run until the response. */
  async request(name: string, path: string, jar: Jar = new Map()): Promise<Shown> {
    let shown: Shown | undefined
    this.send(name, path, jar, one => (shown = one))
    for (let waitedMs = 0; shown === undefined && waitedMs < 30_000; waitedMs += 10) await this.group.run(10)
    if (shown === undefined) throw new Error(`${name} does not respond to ${path}`)
    return shown
  }
}
