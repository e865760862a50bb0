import type { KeyObject } from 'node:crypto'
import { mkdir, realpath } from 'node:fs/promises'
import { resolve } from 'node:path'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { Emitter } from '../../base/emitter.js'
import { InvalidOptionError } from '../../base/errors.js'
import { ListenerGuard } from '../../base/listener-guard.js'
import { accepted, checkNames, text, wholeNumber } from '../../base/options.js'
import { createNodeRuntime } from '../../base/runtime/node-runtime.js'
import type { Timer } from '../../base/runtime/runtime.js'
import { warn } from '../../base/warnings.js'
import { type DeployStatus, deployers } from '../../state/deploy-status.js'
import { DeployFolder } from './deploy-folder.js'
import { type DeployChannel, Exchange } from './exchange.js'
import { type DeployKey, keysOf } from './keys.js'
import { DeployRefusedError, isSigned, type Manifest } from './manifest.js'
import type { Offer } from './offer.js'
import { WatchedFolder } from './watched-folder.js'

/** After a failure, an offer is skipped for this many intervals. */
const RETRY_ROUNDS = 10
/** A member may have repaired the file that was refused. */
const REFUSED_ROUNDS = 600
const OFFERS_REMEMBERED = 10_000
const PROBLEMS_MAX = 10
const FOLDER = text('', /./, 'the path of a folder')

/** Options of {@link startDeployer}. */
export interface DeployOptions {
  /** The result of `createCluster`. The deployer stops with it. */
  readonly cluster: { readonly channel: DeployChannel; readonly signal: AbortSignal }
  /** Where the files appear. It is made if it is missing. */
  readonly deployDir: string
  /** Only what one of these keys has signed is taken. */
  readonly publicKeys: readonly DeployKey[]
  /** Where you put files with their signatures. Default: this member only takes files from others. */
  readonly watchDir?: string | undefined
  /** How often this member polls for changes. Default 1,000. */
  readonly intervalMs?: number | undefined
}

/** A file in `deployDir`. */
export interface DeployedFile {
  readonly name: string
  readonly version: number
  readonly path: string
}

/** Why a file was not taken. */
export interface DeployProblem {
  /** As it was offered, so it may be any text. Empty if `watchDir` cannot be read. */
  readonly name: string
  /** The name of the member that offered it. Undefined: it is in `watchDir`. */
  readonly from: string | undefined
  readonly error: Error
}

/** Events of a {@link Deployer}. Without a listener, the last two become process warnings. */
export interface DeployerEvents {
  /** The file is whole and in place. */
  deployed: [file: DeployedFile]
  removed: [file: DeployedFile]
  /** Its signature, version, name or content is wrong. */
  refused: [problem: DeployProblem]
  /** The disk or the network has failed. It is tried again. */
  failed: [problem: DeployProblem]
  /** A listener of another event threw or rejected. Without a listener for this event, the error is a warning. */
  listenerError: [error: unknown, event: string]
}

/** What {@link startDeployer} has prepared. */
export interface DeployerDeps {
  readonly folder: DeployFolder
  readonly watched: WatchedFolder | undefined
  readonly keys: readonly KeyObject[]
  readonly intervalMs: number
}

/** An offer that is not looked at for some rounds. */
interface Skipped {
  readonly untilRound: number
  /** Undefined if it was taken. */
  readonly problem?: DeployProblem
  /** The last round in which it was on offer. */
  seenRound: number
}

/** Brings signed files to all members that run one (Tomcat: FarmWarDeployer). It never unpacks or runs them. */
export class Deployer extends Emitter<DeployerEvents> {
  readonly #guard: ListenerGuard<DeployerEvents> = new ListenerGuard(this)
  readonly #deps: DeployerDeps
  readonly #exchange: Exchange
  readonly #clock = createNodeRuntime().clock
  readonly #closing = new AbortController()
  readonly #channel: DeployChannel
  readonly #skipped = new LRUCache<string, Skipped>(upTo(OFFERS_REMEMBERED))
  #round = 0
  #timer: Timer | undefined
  #running: Promise<void> | undefined

  /** For {@link startDeployer}. @internal */
  constructor({ channel, signal }: DeployOptions['cluster'], deps: DeployerDeps) {
    super()
    this.#deps = deps
    this.#exchange = new Exchange(channel, deps.folder)
    this.#channel = channel
    deployers.set(channel, () => this.#status())
    this.#exchange.announce()
    this.#schedule(0)
    signal.addEventListener('abort', () => this.close(), { signal: this.#closing.signal })
    if (signal.aborted) void this.close()
  }

  /** The files that are in place. Those from before the start get no event. */
  get files(): DeployedFile[] {
    return [...this.#deps.folder.done.values()].filter(({ sha256 }) => sha256 !== '').map(one => this.#fileOf(one))
  }

  /** Gives up a transfer that is running. The files stay. */
  async close(): Promise<void> {
    if (!this.#closing.signal.aborted) deployers.delete(this.#channel)
    this.#closing.abort()
    this.#timer?.cancel()
    this.#exchange.close()
    await this.#running
  }

  #status(): DeployStatus {
    // Each member is asked once in so many rounds. An offer that has not come since is withdrawn.
    const sinceRound = (from: string | undefined): number => this.#round - 1 - (from ? this.#channel.members.length : 0)
    const problems = [...this.#skipped.values()].flatMap(({ problem, seenRound }) =>
      problem !== undefined && seenRound >= sinceRound(problem.from) ? problem : [],
    )
    // All other members offer the same file.
    const texts = new Map(problems.map(problem => [problem.name, textOf(problem)]))
    return {
      files: this.files.map(({ name, version }) => ({ name, version })),
      problems: [...texts.values()].sort().slice(0, PROBLEMS_MAX),
    }
  }

  #schedule(delayMs: number): void {
    if (this.#closing.signal.aborted) return
    this.#timer = this.#clock.setTimer(delayMs, () => {
      this.#running = this.#poll().then(() => this.#schedule(this.#deps.intervalMs))
    })
  }

  async #poll(): Promise<void> {
    this.#round++
    // Other members come first: a new member must learn of a higher version before it takes an old file from `watchDir`.
    for (const source of [this.#exchange, this.#deps.watched]) {
      await this.#attempt({ name: '', state: String(source === this.#exchange) }, async () => {
        for (const offer of (await source?.offers()) ?? []) await this.#attempt(offer, () => this.#take(offer))
      })
    }
  }

  async #take(offer: Offer): Promise<void> {
    const { folder, keys } = this.#deps
    const manifest = await offer.manifest()
    // A member that is behind catches up by itself.
    if (folder.done.get(manifest.name)?.signature === manifest.signature || (offer.from && folder.isOlder(manifest))) {
      return await offer.unchanged?.(manifest)
    }
    if (!isSigned(manifest, keys)) throw new DeployRefusedError('none of the publicKeys has signed it')
    if (!folder.needs(manifest)) return
    await folder.apply(manifest, offer.pieces(manifest), this.#closing.signal)
    this.#exchange.announce()
    this.#clock.soon(() => this.#guard.emit(manifest.sha256 === '' ? 'removed' : 'deployed', this.#fileOf(manifest)))
  }

  async #attempt(
    { name, from, state }: Pick<Offer, 'name' | 'from' | 'state'>,
    work: () => Promise<void>,
  ): Promise<void> {
    const { signal } = this.#closing
    const key = `${from?.id} ${state} ${name}`
    const before = this.#skipped.get(key)
    const seenRound = this.#round
    if (before !== undefined) before.seenRound = seenRound
    if (signal.aborted || seenRound < (before?.untilRound ?? 0)) return
    try {
      await work()
      // A file in `watchDir` needs no second check while it stays the same.
      if (from === undefined && name !== '') this.#skipped.set(key, { untilRound: Infinity, seenRound })
      else this.#skipped.delete(key)
    } catch (caught) {
      const problem = { name, from: from?.name, error: caught as Error }
      const event = caught instanceof DeployRefusedError ? 'refused' : 'failed'
      const untilRound = seenRound + (event === 'refused' ? REFUSED_ROUNDS : RETRY_ROUNDS)
      this.#skipped.set(key, { untilRound, problem, seenRound })
      if (signal.aborted || problem.error.message === before?.problem?.error.message) return
      this.#clock.soon(() => this.#guard.emit(event, problem) || warn('TRIBELINE_NOT_DEPLOYED', textOf(problem)))
    }
  }

  #fileOf({ name, version }: Manifest): DeployedFile {
    return { name, version, path: this.#deps.folder.pathOf(name) }
  }
}

function textOf({ name, from = 'watchDir', error }: DeployProblem): string {
  return `${name || 'What comes'} from ${from} is not deployed: ${error.message}`.replace(/\p{C}/gu, '?')
}

/**
 * Starts file distribution on this member. Resolves when it has checked the files that are already in `deployDir`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value, or the cluster has a deployer already
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs'
 * import { startDeployer } from 'tribeline/deploy'
 *
 * const deployer = await startDeployer({ cluster, publicKeys: [readFileSync('deploy.pub')], deployDir: 'deployed' })
 * deployer.on('deployed', file => console.log(file.path, file.version))
 * ```
 */
export async function startDeployer(options: DeployOptions): Promise<Deployer> {
  checkNames(options, ['cluster', 'deployDir', 'publicKeys', 'watchDir', 'intervalMs'])
  const { cluster, deployDir, publicKeys, watchDir, intervalMs = 1_000 } = options
  if (typeof cluster === 'function' || typeof cluster?.channel?.rpc !== 'function')
    throw new InvalidOptionError('cluster', 'a cluster (with sharedCluster, pass `await getCluster()`)', cluster)
  if (!Array.isArray(publicKeys) || publicKeys.length === 0) {
    throw new InvalidOptionError(
      'publicKeys',
      'a list with at least one key',
      Array.isArray(publicKeys) ? 'none' : typeof publicKeys,
    )
  }
  const keys = publicKeys.flatMap((key, at) => keysOf(key, 'public', `publicKeys[${at}]`))
  accepted(FOLDER, deployDir, 'deployDir')
  accepted(FOLDER, watchDir ?? deployDir, 'watchDir')
  accepted(wholeNumber(0, 10, 3_600_000), intervalMs, 'intervalMs')
  const folder = new DeployFolder(resolve(deployDir), cluster.channel.local.id)
  await folder.open()
  if (watchDir !== undefined) {
    await mkdir(watchDir, { recursive: true })
    if ((await realpath(watchDir)) === (await realpath(deployDir)))
      throw new InvalidOptionError('watchDir', 'another folder than deployDir', watchDir)
  }
  return new Deployer(cluster, {
    folder,
    keys,
    intervalMs,
    watched: watchDir === undefined ? undefined : new WatchedFolder(resolve(watchDir)),
  })
}
