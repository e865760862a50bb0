import type { Server } from 'node:http'
import debugging from 'debug'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { Disk } from '../../../lib/storage/disk/disk.js'
import { type Launch, SimCluster } from '../../../lib/testing/sim-cluster.js'
import type { SimRandom } from '../../../lib/testing/sim-random.js'
import { SimFile } from '../disk/sim-file.js'
import { SimFolder } from '../disk/sim-folder.js'
import { membershipOf } from '../ring-seeds.js'
import { get, type HttpResponse, type Jar } from './memory-http.js'
import { APIS, type Api, type Page, shop } from './shop.js'

const LAYOUTS = ['delta', 'backup', 'session servers'] as const
/** Longer than any pause, and all time-outs of a request after it. */
const RESPONSE_MS = 40_000
const DISK_OPTIONS = {
  syncMs: 100,
  awaitMembersMs: 10_000,
  startupClearAfterMs: 86_400_000,
  passivateAfterMs: 2_000,
  memoryMaxBytes: 0,
  passivationRatio: 0.2,
  removeAfterMs: 0,
  maxBytes: 0,
}

const debug = debugging('sim:http')

/** One request and what came of it. */
export interface Exchange extends HttpResponse {
  readonly server: string
  readonly sentMs: number
  /** Undefined unless the status is 200. */
  readonly page: Page | undefined
  /** Whether the server reported no shortfall meanwhile, so that a change has all its copies. */
  readonly isConfirmed: boolean
  /** Whether the member had left before the request. */
  readonly hadLeft: boolean
  readonly isTimedOut: boolean
}

interface Node {
  readonly cluster: Cluster
  readonly server: Server | undefined
  shortfalls: number
}

/** The servers of one run. Any 18 seeds in a row have each layout, with and without disks, with each API; any 36 also `persist`. */
export class Site {
  readonly group: SimCluster<Node>
  readonly random: SimRandom
  readonly layout: (typeof LAYOUTS)[number]
  readonly hasDisks: boolean
  /** Only with `persist`. `a` and `b` share the first. */
  readonly folders: readonly SimFolder[] | undefined
  readonly api: Api
  readonly maxSessions: number
  /** The members that hold sessions, those that serve browsers, and both together. */
  readonly owners: readonly string[]
  readonly webs: readonly string[]
  readonly names: readonly string[]
  readonly #disks = new Map<string, Map<string, Buffer>>()

  constructor(seed: number) {
    this.group = new SimCluster({ seed, launch: launch => this.#launch(launch) })
    this.random = this.group.sim.random.fork('site')
    this.layout = LAYOUTS[seed % 3]!
    this.hasDisks = seed % 2 === 1
    this.folders = seed % 12 === 3 ? [new SimFolder('ab', seed), new SimFolder('c', seed)] : undefined
    this.api = APIS[Math.floor(seed / 6) % 3]!
    this.maxSessions = this.random.pick([0, 2])
    this.owners = this.layout === 'backup' ? ['a', 'b', 'c', 'd'] : ['a', 'b', 'c']
    this.webs = this.layout === 'session servers' ? ['web1', 'web2'] : this.owners
    this.names = [...new Set([...this.owners, ...this.webs])]
  }

  get now(): number {
    return this.group.sim.now
  }

  /** The web servers whose process has started and not ended. */
  get serving(): string[] {
    return this.group.members.filter(({ node }) => node?.server !== undefined).map(({ name }) => name)
  }

  toString(): string {
    return `${this.layout}${this.folders ? ' with persist' : this.hasDisks ? ' with disks' : ''}, ${this.api}`
  }

  log(text: string): void {
    debug('%d %s', this.now, text)
  }

  sleep(leastMs: number, mostMs: number = leastMs): Promise<void> {
    return new Promise(
      resolve => void this.group.sim.schedule(this.random.between(leastMs, mostMs), 'sleep', 'site', resolve),
    )
  }

  async request(server: string, path: string, jar: Jar = new Map()): Promise<Exchange> {
    const member = this.group.member(server)
    const node = this.group.node(server)
    const { shortfalls, cluster } = node
    const [sentMs, hadLeft] = [this.now, cluster.state === 'left']
    const responses: HttpResponse[] = []
    member.runtime.process.enter(() =>
      get(node.server!, path, jar, response => member.runtime.process.enter(() => responses.push(response))),
    )
    const isOpen = (): boolean => responses.length === 0 && member.state !== 'dead'
    // Each step also turns the event loop once, for which Express and the store wait.
    while (isOpen() && this.now - sentMs < RESPONSE_MS) await this.sleep(this.now - sentMs < 10 ? 1 : 20)
    const [response = { status: 0, body: '', jar }] = responses
    const page = response.status === 200 ? (JSON.parse(response.body) as Page) : undefined
    const isConfirmed = node.shortfalls === shortfalls && cluster.members.length > 0
    this.log(
      `${server} ${path}, sent at ${sentMs}: ${response.status} ${response.body}${isConfirmed ? '' : ' (short)'}`,
    )
    return { ...response, server, sentMs, page, isConfirmed, hadLeft, isTimedOut: isOpen() }
  }

  async #launch(launch: Launch): Promise<Node> {
    const { name, runtime } = launch
    const cluster = await createCluster({
      name,
      runtime,
      membership: {
        ...membershipOf(this.group.sim.seed),
        service: 'static',
        members: this.names.map(other => `${this.group.host(other).address}:4000`),
      },
      sessions: this.#sessionsOf(launch),
      users: { maxSessions: this.maxSessions },
    })
    const genid = (): string => Buffer.from(runtime.random.bytes(24)).toString('base64url')
    const node = {
      cluster,
      server: this.webs.includes(name) ? shop(cluster, this.api, genid) : undefined,
      shortfalls: 0,
    }
    cluster.sessions.on('shortfall', () => node.shortfalls++)
    this.log(`${name} is ready`)
    return node
  }

  #sessionsOf(launch: Launch): SessionsOptions {
    const {
      name,
      runtime: { clock },
    } = launch
    const weight = this.owners.includes(name) ? 1 : 0
    const layout = this.layout === 'delta' ? {} : ({ manager: 'backup', partitions: 8, weight } as const)
    if (!this.hasDisks || weight === 0) return layout
    const content = this.#disks.get(name) ?? new Map<string, Buffer>()
    this.#disks.set(name, content)
    const open = async (): Promise<SimFile> => new SimFile(content, clock, this.random)
    const warn = (text: string): void => this.log(`${name}: ${text}`)
    if (this.folders) return { storage: this.folders[name === 'c' ? 1 : 0]!.storageOf(launch, warn) }
    const disk = { clock, options: DISK_OPTIONS, open, setAside: async () => 'away', warn }
    return { ...layout, storage: { open: () => new Disk(disk) } }
  }
}
