import { Buffer } from 'node:buffer'
import { decodeText } from '../../channel/wire/text.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import type { Page, PrincipalCount, ScanQuery, SessionSummary } from '../../sessions/contract/session-index.js'
import { PRINCIPAL } from '../../sessions/session/principal.js'
import { ENDS_AT } from '../../sessions/session/session.js'
import type { FormerSession } from '../database/former-session.js'
import type {
  CopiesWanted,
  DatabaseDeps,
  OtherClaim,
  Reply,
  SessionChange,
  SessionCopy,
  SessionDatabase,
  Written,
} from '../database/session-database.js'
import { fieldOf, nameOf } from '../database/stored-session.js'
import type { CommandPart, RedisClient } from './clients/redis-client.js'
import type { FormerLayout } from './connect-redis.js'
import { scanKeys } from './key-scan.js'
import { nextId, type RedisLayout } from './layout.js'
import { ignoreRefusal } from './link/redis-errors.js'
import { RedisLink, type RedisResponse } from './link/redis-link.js'
import { CLAIM, END, READ, type ScriptCall, WRITE } from './scripts.js'
import { UserLists } from './user-lists.js'

/** The index at which the fields begin in a script's response. */
const FIELDS_AT = 4

/** The options of `redisHome` that concern Redis itself, checked. */
interface RedisSettings {
  readonly client: RedisClient
  readonly layout: RedisLayout
  readonly tracking: boolean
  readonly reads: FormerLayout | undefined
}

/** Sessions as hashes in Redis or Valkey. Scripts read and write them. */
export class RedisDatabase implements SessionDatabase {
  readonly product = 'Redis'
  readonly warning = 'TRIBELINE_REDIS'
  /** Redis drops notices when its table of tracked keys is full. */
  readonly trustMs = 2_000
  readonly ready: Promise<void>
  readonly #deps: DatabaseDeps
  readonly #settings: RedisSettings
  readonly connection: RedisLink
  readonly #users: UserLists

  constructor(deps: DatabaseDeps, settings: RedisSettings) {
    const { client, layout, tracking } = settings
    this.#deps = deps
    this.#settings = settings
    this.connection = new RedisLink({
      ...deps,
      client,
      timeoutMs: Math.max(deps.timeoutMs, ...client.timeouts.map(ms => Number(ms) || 0)),
      probeKey: layout.probe,
      isTracked: tracking,
      invalid: key => deps.changed(key === undefined ? undefined : layout.idOf(key)),
    })
    this.#users = new UserLists({ ...deps, link: this.connection, layout })
    this.ready = this.connection.ready
  }

  get isOpen(): boolean {
    return this.connection.isOpen
  }

  get problem(): string | undefined {
    return this.connection.problem
  }

  get epoch(): number {
    return this.connection.epoch
  }

  async claim(own: string): Promise<OtherClaim | undefined> {
    const { claim, prefix } = this.#settings.layout
    const group = String(await this.connection.run({ script: CLAIM, keys: [claim], args: [own] }))
    return group === own ? undefined : { group, option: 'prefix', value: prefix, command: `HSET ${claim} group ${own}` }
  }

  read(id: string, known: string, isAccess: boolean): Promise<Reply> {
    return this.connection
      .run(this.#settings.layout.call(READ, id, [known, isAccess ? this.#time() : '']))
      .then(replyOf)
  }

  /** The script may have extended the lifetime of the session. If this fails, the next read or write tries again. */
  wasRead(copy: SessionCopy): void {
    this.#users.list(copy)?.catch(() => {})
  }

  async write(change: SessionChange, copies: CopiesWanted): Promise<Written> {
    const { id, newId, mode, writes, copy } = change
    const { storedPrincipal } = copy
    // The list of the principal's sessions comes first. An entry without a session does no harm, but one must not be missing.
    await this.#users.list(copy, newId !== undefined || writes.has(PRINCIPAL) || writes.has(ENDS_AT))
    const [response, counted] = await this.#run(this.#callOf(change), copies)
    if (mode === 'first') await this.#deleteFormer(id).catch(ignoreRefusal)
    const reply = replyOf(response)
    if (storedPrincipal !== undefined && newId !== undefined && reply.kind === 'found')
      this.#users.remove(decodeText(storedPrincipal), id)
    return [reply, counted]
  }

  async end(id: string, why: string, copies: CopiesWanted): Promise<Written> {
    await this.#deleteFormer(id)
    const [response, counted] = await this.#run(this.#settings.layout.call(END, id, [why]), copies)
    const [kind, principal] = response
    const isDone = String(kind) === 'done'
    if (isDone && principal) this.#users.remove(String(principal), id)
    const reply: Reply = isDone ? { kind: 'ended', why } : replyOf(response)
    return [reply, counted]
  }

  async readFormer(id: string): Promise<FormerSession | undefined> {
    for (const key of this.#formerKeys(id)) {
      const [ttl, text] = await Promise.all([this.connection.send(['PTTL', key]), this.connection.send(['GET', key])])
      if (text !== null) return { text: text as Buffer, ttlMs: Number(ttl) }
    }
    return undefined
  }

  nextId(random: string, old: string): string {
    return nextId(random, old)
  }

  scan(query: ScanQuery): Promise<Page<string>> {
    return scanKeys(this.connection, this.#settings.layout, query)
  }

  sessionsOf(principal: string): Promise<SessionSummary[]> {
    return this.#users.sessions(principal)
  }

  principals(after: string, limit: number): Promise<PrincipalCount[]> {
    return this.#users.principals(after, limit)
  }

  close(): void {
    this.#users.close()
    this.connection.close()
  }

  #time(): string {
    return String(Math.floor(this.#deps.clusterMs()))
  }

  async #run(call: ScriptCall, copies: CopiesWanted): Promise<[response: RedisResponse, copies?: Promise<number>]> {
    return copies.wanted > 1 ? await this.connection.runCopied(call, copies) : [await this.connection.run(call)]
  }

  #callOf({ id, newId, mode, known, seq, writes, originOf }: SessionChange): ScriptCall {
    const removed: string[] = []
    const changed: CommandPart[] = []
    /** Of the removed fields, and of the changed ones. */
    const origins: [string, string] = ['', '']
    for (const [name, bytes] of writes) {
      origins[bytes === undefined ? 0 : 1] += `${originOf(name)} `
      if (bytes === undefined) removed.push(fieldOf(name))
      else changed.push(fieldOf(name), Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
    }
    // From the first version on, Redis knows what has changed, and need not send everything back.
    const head = [mode === '' ? known : '0', this.#time(), this.#deps.writer, String(seq), mode]
    const args = [...head, String(removed.length), origins.join(''), ...(newId === undefined ? [] : [newId])]
    return this.#settings.layout.call(WRITE, id, [...args, ...removed, ...changed], newId)
  }

  /** The other library has written through the application's client. The application may have put its `keyPrefix` into the key. */
  #formerKeys(id: string): string[] {
    const key = this.#settings.reads?.key(id)
    if (key === undefined) return []
    const { keyPrefix } = this.#settings.client
    return keyPrefix !== '' && key.startsWith(keyPrefix) ? [keyPrefix + key, key] : [keyPrefix + key]
  }

  /** Otherwise the session would be taken over again after its logout. */
  async #deleteFormer(id: string): Promise<void> {
    for (const key of this.#formerKeys(id)) await this.connection.send(['DEL', key])
  }
}

function replyOf(response: RedisResponse): Reply {
  const [kind, first, second, writers] = response
  if (String(kind) === 'none') return { kind: 'none' }
  if (String(kind) === 'ended')
    return String(first) === 'moved' ? { kind: 'moved', to: String(second) } : { kind: 'ended', why: String(first) }
  return {
    kind: 'found',
    version: String(first),
    ttlMs: Number(second),
    writers: String(writers),
    fields: fieldsOf(response),
    isComplete: String(kind) === 'all',
  }
}

/** The fields of a response as attributes. Their bytes are copied, because the client's Buffers are parts of larger ones. */
function fieldsOf(response: RedisResponse): AttributeWrites {
  const fields = new Map<string, Uint8Array | undefined>()
  if (response.length === FIELDS_AT) return fields
  let length = 0
  for (let at = FIELDS_AT + 1; at < response.length; at += 2) length += (response[at] as Buffer | null)?.length ?? 0
  const memory = Buffer.allocUnsafeSlow(length)
  let end = 0
  for (let at = FIELDS_AT; at < response.length; at += 2) {
    const bytes = (response[at + 1] ?? undefined) as Buffer | undefined
    const start = end
    if (bytes !== undefined) end += bytes.copy(memory, start)
    fields.set(nameOf(String(response[at])), bytes === undefined ? undefined : memory.subarray(start, end))
  }
  return fields
}
