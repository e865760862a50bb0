import { hashText } from '../../../base/collections/hash64.js'
import { InvalidOptionError } from '../../../base/errors.js'
import type { Clock } from '../../../base/runtime/runtime.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import type {
  AttributeWrites,
  IssuedDelta,
  RecordStore,
  WriteOptions,
} from '../../../replication/model/record-store.js'
import { MAX_INACTIVE } from '../../../replication/model/record-store.js'
import type { Stamp } from '../../../replication/model/stamp.js'
import { checkSize } from '../../../sessions/contract/size-limits.js'
import { LOGIN, PRINCIPAL } from '../../../sessions/session/principal.js'
import { CREATED, idIn } from '../../../sessions/session/session.js'
import { WHY } from '../../../sessions/session/session-invalidation.js'
import { readNumber } from '../../../sessions/session/session-numbers.js'
import { box } from '../java/classes.js'
import { store } from '../java/stored-value.js'
import type { Attributes } from './attributes.js'
import type { BacklogOrder } from './backlog-order.js'
import type { Broadcast, Outgoing } from './broadcast.js'
import { type Action, actionOf, encodeDelta } from './delta.js'
import { JavaSession } from './java-session.js'
import { writeLabel } from './label.js'
import { encodeNewId, idOf } from './messages.js'
import { type HeldSession, laneOf, type SessionTable } from './session-table.js'

/** Reserved attribute: the stamp of a login in Node. Tomcat's messages have no stamps, and members must order logins alike. */
export const LOGIN_STAMP = '\u0000loginStamp'
/** The owner of a session reports its accesses to the others after a tenth of the idle limit, or after this time. */
const ANNOUNCE_MS_MAX = 60_000
const NOT_NEW = actionOf('isNew', store(box('boolean', 0)))

interface TomcatStoreDeps {
  readonly clock: Clock
  /** The route of the sessions that begin here. */
  readonly route: string
  readonly table: SessionTable
  readonly attributes: Attributes
  readonly broadcast: Broadcast
  readonly order: BacklogOrder
  isReady(): boolean
  nextStamp(): Stamp
}

/** The sessions of a Tomcat cluster as records. A change is sent before it is applied, because its listeners can make further ones. */
export class TomcatStore implements RecordStore {
  readonly #deps: TomcatStoreDeps
  readonly #held: SessionTable['byKey']

  constructor(deps: TomcatStoreDeps) {
    this.#deps = deps
    this.#held = deps.table.byKey
  }

  get ready(): boolean {
    return this.#deps.isReady()
  }

  get size(): number {
    return this.#held.size
  }

  has(key: RecordKey): boolean {
    return this.#held.has(key)
  }

  keys(): IterableIterator<RecordKey> {
    return this.#held.keys()
  }

  attribute(key: RecordKey, name: string): Uint8Array | undefined {
    const held = this.#held.get(key)
    return held && this.#deps.attributes.get(held.session, name)
  }

  attributes(key: RecordKey): ReadonlyMap<string, Uint8Array> | undefined {
    const held = this.#held.get(key)
    return held && this.#deps.attributes.all(held.session)
  }

  /** Only logins have one. For a login in Java, it follows from the creation of the session. */
  stamp(key: RecordKey, name: string): Stamp | undefined {
    const session = this.#held.get(key)?.session
    if (session === undefined || (name !== LOGIN && name !== PRINCIPAL)) return undefined
    const text = decodeText(this.attribute(key, LOGIN_STAMP) ?? new Uint8Array())
    const [, wallMs = session.createdAtMs, counter = 0] = /^(\d{1,15}) (\d{1,5})$/.exec(text) ?? []
    return {
      wallMs: Number(wallMs),
      counter: Number(counter),
      origin: '',
      seq: hashText(idOf(session.fullId), 0) >>> 0,
    }
  }

  idleMs(key: RecordKey): number | undefined {
    const held = this.#held.get(key)
    return held && this.#deps.table.idleMs(held)
  }

  create(writes: AttributeWrites, send?: WriteOptions): IssuedDelta {
    const { clock, route, table, nextStamp } = this.#deps
    const fullId = `${checkedId(idIn(writes) ?? '')}.${route}`
    const session = new JavaSession(fullId, readNumber(writes.get(CREATED)) ?? Math.round(clock.wall()), 0)
    const own = this.#checked(session, undefined, writes)
    const stamp = nextStamp()
    // Without a limit in the first delta, Tomcat would use that of its own context.
    const actions = this.#actionsFor(session, new Map([[MAX_INACTIVE, undefined], ...writes]), stamp)
    for (const action of actions) session.apply(action)
    const current = () => (this.#held.get(held.key) === undefined ? undefined : {})
    const created: Outgoing = { kind: 'created', current, fullId, atMs: session.createdAtMs }
    const bytes = this.#deps.broadcast.send(laneOf(fullId), [created, deltaOf(session, fullId, actions, stamp)], send)
    const held = table.add(session, 'local')
    noteOwn(held, own)
    return { key: held.key, dot: stamp, stamp, bytes }
  }

  write(key: RecordKey, writes: AttributeWrites, send?: WriteOptions): IssuedDelta | undefined {
    const { clock, table, broadcast, order, nextStamp } = this.#deps
    const held = this.#held.get(key)
    if (held === undefined) return undefined
    const { session } = held
    const own = this.#checked(session, held.ownNames, writes)
    const old = session.fullId
    const fullId = checkedId(idIn(writes) ?? idOf(old)) + old.slice(idOf(old).length)
    const stamp = nextStamp()
    const actions = this.#actionsFor(session, writes, stamp)
    // The new id goes first, so that the old one never belongs to a session that is logged in.
    const renamed: Outgoing[] = fullId === old ? [] : [{ kind: 'renamed', fullId: old, data: encodeNewId(fullId) }]
    const bytes = broadcast.send(held.lane, [...renamed, deltaOf(session, fullId, actions, stamp)], send)
    order.admit(key, actions, clock.wall())
    noteOwn(held, own)
    table.change(held, actions, 'local', fullId)
    return { key, dot: stamp, stamp, bytes }
  }

  invalidate(key: RecordKey, send?: WriteOptions, last?: AttributeWrites): IssuedDelta | undefined {
    const { table, attributes, broadcast, nextStamp } = this.#deps
    const held = this.#held.get(key)
    if (held === undefined) return undefined
    const stamp = nextStamp()
    const why = last?.get(WHY)
    const label = writeLabel({ dot: stamp, why: why && decodeText(why) })
    const bytes = broadcast.send(held.lane, [{ kind: 'expired', fullId: held.session.fullId, label }], send)
    attributes.keepForSuccessor(held.session)
    table.end(held, 'invalidated', 'local', last)
    return { key, dot: stamp, stamp, bytes }
  }

  /** A delta would make Tomcat forget to send the changes of its running requests. So a read is never announced by one. */
  touch(key: RecordKey): void {
    const { clock, table, broadcast } = this.#deps
    const held = this.#held.get(key)
    if (held === undefined) return
    const { fullId, maxIdleSeconds } = held.session
    const pauseMs = maxIdleSeconds > 0 ? Math.min(maxIdleSeconds * 100, ANNOUNCE_MS_MAX) : ANNOUNCE_MS_MAX
    held.usedAtMs = clock.monotonic()
    if (held.ownedAtMs !== undefined && held.usedAtMs - held.ownedAtMs < pauseMs) return
    table.used(held, 'local')
    broadcast.send(held.lane, [{ kind: 'accessed', fullId }])
  }

  /** Checks the limits of a session, for which the values of Java do not count. Returns the writes that count. */
  #checked(session: JavaSession, ownNames: ReadonlySet<string> | undefined, writes: AttributeWrites): AttributeWrites {
    const { attributes } = this.#deps
    const before = new Map<string, Uint8Array>()
    for (const name of ownNames ?? []) before.set(name, attributes.get(session, name) ?? new Uint8Array())
    const own = attributes.withoutTakenOver(session, writes)
    checkSize(own, before)
    return own
  }

  #actionsFor(session: JavaSession, writes: AttributeWrites, { wallMs, counter }: Stamp): Action[] {
    const all = writes.has(LOGIN)
      ? new Map(writes).set(LOGIN_STAMP, writes.get(LOGIN) && encodeText(`${wallMs} ${counter}`))
      : writes
    const actions = this.#deps.attributes.actionsFor(session, all)
    return session.isNew ? [NOT_NEW, ...actions] : actions
  }
}

function noteOwn(held: HeldSession, writes: AttributeWrites): void {
  for (const [name, bytes] of writes) {
    if (bytes === undefined) held.ownNames?.delete(name)
    else (held.ownNames ??= new Set()).add(name)
  }
}

function deltaOf(session: JavaSession, fullId: string, actions: readonly Action[], dot: Stamp): Outgoing {
  const current = () => ({
    data: encodeDelta(
      fullId,
      actions.filter(action => session.shows(action)),
    ),
  })
  return { kind: 'delta', current, fullId, data: encodeDelta(fullId, actions), label: writeLabel({ dot }) }
}

function checkedId(id: string): string {
  if (id.includes('.'))
    throw new InvalidOptionError('id', 'without a dot, because Tomcat reads a route after it', 'one with a dot')
  return id
}
