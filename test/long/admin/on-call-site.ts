import { type Cluster, type ClusterOptions, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { COMMAND_SECRET, runCommand } from '../../helpers/simulated-commands.js'
import { SimFolder } from '../../simulation/disk/sim-folder.js'

/** The members `a`, `b` and `c`. `worker` is a client. `open` is what the application does at its start. */
export class Site<App> extends SimCluster<Cluster> {
  readonly apps: Record<string, App> = {}
  readonly folders: Record<string, SimFolder> = { a: new SimFolder('a'), b: new SimFolder('b'), c: new SimFolder('c') }

  constructor(open: (cluster: Cluster) => App, { persist = false, sessions = {} }: Options = {}) {
    super({
      seed: 1,
      launch: async launch => {
        const { name, runtime } = launch
        Object.assign(runtime, { memoryLimits: { heapBytes: 2 ** 30 + 2 ** 26, processBytes: Infinity } })
        const storage = persist ? { storage: this.folders[name]!.storageOf(launch) } : {}
        const cluster = await createCluster({
          name,
          runtime,
          secret: COMMAND_SECRET,
          ...(name === 'worker' && { mode: 'client' }),
          sessions: { ...sessions, ...storage },
        })
        this.apps[name] = open(cluster)
        return cluster
      },
    })
  }

  async begin(names: string[] = ['a', 'b', 'c']): Promise<[App, App, App]> {
    for (const name of names) this.start(name)
    await this.runUntil(() => names.every(name => this.member(name).node?.isCopying === false), { within: 60_000 })
    return names.map(name => this.apps[name]) as [App, App, App]
  }

  async done<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    await this.runUntil(() => isSettled, { within: 60_000 })
    return await promise
  }

  cli(name: string, ...args: string[]): ReturnType<typeof runCommand> {
    return runCommand(this, name, ...args)
  }

  // biome-ignore lint/suspicious/noExplicitAny: each command has its own fields.
  async json(name: string, ...args: string[]): Promise<any> {
    return JSON.parse((await this.cli(name, '--json', ...args)).out)
  }

  async keys(...args: string[]): Promise<string[]> {
    const { keys } = await this.json('keys', ...args)
    return keys.map(({ key }: { key: string }) => key)
  }
}

interface Options {
  readonly persist?: boolean
  readonly sessions?: ClusterOptions['sessions']
}
