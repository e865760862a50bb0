import { SessionUnavailableError } from '../../../lib/base/errors.js'
import type { RecordKey } from '../../../lib/replication/model/record-key.js'
import type { DeltaManager } from '../../../lib/sessions/session/delta-manager.js'
import type { Session } from '../../../lib/sessions/session/session.js'
import { IDLE_LIMIT_S, type PlacedChecks } from './placed-checks.js'
import { stored } from './placed-group.js'
import type { PlacedMember } from './placed-member.js'
import type { PlacedHistory, PlacedStage } from './placed-stage.js'

const CLIENTS = 6
/** When a client gives up a request, because the member may have died. */
const LOST_AFTER_MS = 8_000
/** In a calm group, all holders know of a use after this time. */
const TOLD_AFTER_MS = 2_000

/** A session as its client remembers it. */
interface Visit {
  readonly id: string
  readonly key: RecordKey
  /** Whether it expires after `IDLE_LIMIT_S`. The others stay until the end of the run. */
  readonly expires: boolean
  /** Names of the acknowledged writes. */
  readonly writes: readonly string[]
}

/** One browser. It has one session at a time. Some name the writes they know, as our own middleware does. */
interface Client {
  readonly isNaming: boolean
  member?: string
  session?: Visit
  /** Names of its last writes, as in its cookie. */
  seen: string[]
  /** When its session was last used so that more than one member knows it. */
  usedAtMs: number
  /** How often it has come back since its logout. 0: it is logged in. */
  returns: number
}

/** The clients of a run. Each answer that they get is checked. */
export class PlacedClients {
  readonly #stage: PlacedStage
  readonly #history: PlacedHistory
  readonly #checks: PlacedChecks
  readonly #untilMs: number
  #named = 0

  /** `untilMs`: when they stop. */
  constructor(stage: PlacedStage, history: PlacedHistory, checks: PlacedChecks, untilMs: number) {
    this.#stage = stage
    this.#history = history
    this.#checks = checks
    this.#untilMs = untilMs
  }

  start(): void {
    for (let index = 0; index < CLIENTS; index++) {
      const client: Client = { isNaming: index % 3 !== 0, seen: [], usedAtMs: 0, returns: 0 }
      this.#later(client, this.#stage.random.between(8_000, 14_000))
    }
  }

  #later(client: Client, delayMs: number = this.#stage.random.between(20, 2_000)): void {
    if (this.#stage.now < this.#untilMs) this.#stage.after(delayMs, () => this.#visit(client))
  }

  #visit(client: Client): void {
    const { up, random } = this.#stage
    const able = up.filter(({ channel, isLeaving, store }) => !isLeaving && channel.members.length > 0 && store.ready)
    if (able.length === 0) return this.#later(client)
    const former = able.find(({ name }) => name === client.member)
    const member = former !== undefined && random.chance(0.6) ? former : random.pick(able)
    client.member = member.name
    let isOver = false
    const next = (): void => {
      if (!isOver) this.#later(client)
      isOver = true
    }
    // A member that dies takes its requests with it.
    this.#stage.after(LOST_AFTER_MS, next)
    const { session } = client
    const visit = session === undefined ? this.#login(client, member) : this.#use(client, member, session)
    visit.then(next, error => {
      this.#stage.fail(String((error as Error).stack))
      next()
    })
  }

  async #login(client: Client, { sessions }: PlacedMember): Promise<void> {
    const { random, now, backupCopies: copies } = this.#stage
    const write = this.#name()
    const expires = random.chance(0.3)
    const session = sessions
      .create({ deferred: true, maxInactiveInterval: expires ? IDLE_LIMIT_S : -1 })
      .set(write, true)
    const receipt = await stored(sessions.commit(session, { ack: 'applied', copies }))
    const token = session.writeToken
    if (expires && session.key !== undefined) this.#history.expiring.set(session.key, this.#stage.now)
    if (receipt?.outcome !== 'met' || session.key === undefined || token === undefined) return
    this.#history.acknowledged(write, session.key)
    client.session = { id: session.id, key: session.key, expires, writes: [write] }
    client.seen = client.isNaming ? [token] : []
    client.usedAtMs = now
    client.returns = 0
  }

  async #use(client: Client, member: PlacedMember, visit: Visit): Promise<void> {
    const { sessions } = member
    const { random, now: startedAtMs, backupCopies: copies } = this.#stage
    // A long request of the same client may log out while this one waits. Only an earlier logout is in the cookie.
    const namesLogout = client.isNaming && client.returns > 0
    // Even a load that fails here may have reached an owner.
    if (visit.expires) this.#history.expiring.set(visit.key, startedAtMs)
    if (!(await isAvailable(sessions, visit.id, client.seen))) return
    const session = sessions.find(visit.id)
    if (namesLogout && session !== undefined) this.#stage.fail('an ended session was shown')
    this.#checkAnswer(client, visit, member, session?.names())
    if (visit.expires) this.#history.expiring.set(visit.key, this.#stage.now)
    if (session === undefined || client.returns > 0 || client.session === undefined) return
    session.touch()
    this.#used(client, visit, startedAtMs)
    if (visit.expires && random.chance(0.1)) await this.#stay(client, visit, session)
    const isLogout = random.chance(0.1)
    if (!isLogout && random.chance(0.2)) return
    const send = { ack: 'applied', copies } as const
    const write = this.#name()
    const writtenAtMs = this.#stage.now
    if (isLogout) this.#history.ends(visit.key)
    const receipt = await stored(isLogout ? session.invalidate(send) : sessions.commit(session.set(write, true), send))
    const token = session.writeToken
    const isMet = receipt?.outcome === 'met'
    if (isMet && isLogout) this.#history.ended.add(visit.key)
    else if (isMet) this.#history.acknowledged(write, visit.key)
    // The client may have given up a long request, and have another session by now.
    const { session: present } = client
    if (present?.key !== visit.key) return
    if (isMet && client.isNaming && token !== undefined) client.seen.push(token)
    if (isMet && isLogout) client.returns = 1
    else if (isLogout) delete client.session
    else if (isMet) {
      client.usedAtMs = writtenAtMs
      client.session = { ...present, writes: [...present.writes, write] }
    }
  }

  /** A long request, such as an upload. It only touches its session, for longer than this may be idle. */
  async #stay(client: Client, visit: Visit, session: Session): Promise<void> {
    for (let second = 0; second < 1.5 * IDLE_LIMIT_S; second++) {
      session.touch()
      this.#history.expiring.set(visit.key, this.#stage.now)
      this.#used(client, visit, this.#stage.now)
      await new Promise<void>(resolve => this.#stage.after(1_000, resolve))
    }
  }

  /** A use without a write is not acknowledged. If the member dies soon, or is cut off, nobody else hears of it. */
  #used(client: Client, { key }: Visit, atMs: number): void {
    this.#stage.after(TOLD_AFTER_MS, () => {
      const isTold = this.#checks.isCalm && this.#stage.disturbedAtMs < atMs
      if (isTold && client.session?.key === key) client.usedAtMs = Math.max(client.usedAtMs, atMs)
    })
  }

  #name(): string {
    return `n${++this.#named}`
  }

  #checkAnswer(
    client: Client,
    { key, writes }: Visit,
    member: PlacedMember,
    shown: readonly string[] | undefined,
  ): void {
    if (shown !== undefined) {
      if (client.isNaming && writes.some(write => !shown.includes(write))) this.#stage.fail('an old session was shown')
    } else if (!this.#history.ending.has(key) && !this.#mayHaveExpired(client, member)) {
      // A process that has never heard of the members that hold it cannot know better.
      const { partitions } = member.store
      const isReachable = this.#stage.up.some(
        ({ channel, store }) => store.has(key) && partitions.weightOf(channel.local.id) !== undefined,
      )
      if (isReachable) this.#stage.fail('an empty session was shown')
      delete client.session
    }
    if (client.returns > 0 && ++client.returns > 4) delete client.session
  }

  /**
   * Whether a client did not use its session for so long that it may be gone. A member that is cut off does not know of uses on
   * the other side.
   */
  #mayHaveExpired({ session, usedAtMs }: Client, { store }: PlacedMember): boolean {
    const isIdle = this.#stage.now - usedAtMs >= 1_000 * IDLE_LIMIT_S
    return session?.expires === true && (isIdle || store.partitions.isInDoubt(store.partitionOf(session.id)))
  }
}

/** Brings a session to a member. Returns false if the request would be answered with 503. */
async function isAvailable(sessions: DeltaManager, id: string, seen: readonly string[]): Promise<boolean> {
  try {
    await sessions.load?.(id, [...seen])
    return true
  } catch (error) {
    if (error instanceof SessionUnavailableError) return false
    throw error
  }
}
