import type { Server } from 'node:http'
import type { ExecutionContext } from 'ava'
import type { Store } from 'express-session'
import { AdminService } from '../../lib/admin/index.js'
import type { MigrationStatus } from '../../lib/http/stores/migrate/migrations.js'
import type { Cluster } from '../../lib/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { get, type HttpResponse, type Jar } from '../simulation/http/memory-http.js'
import { INTEGRATIONS, migratingShop, type Step, sessionsAt } from './migrating-shop.js'

/** A browser on `migratingShop`. */
export class Shopper {
  #jar: Jar

  constructor(jar: Jar = new Map()) {
    this.#jar = jar
  }

  get sid(): string {
    return /^s:([^.]*)/.exec(decodeURIComponent(this.#jar.get('connect.sid') ?? ''))?.[1] ?? ''
  }

  /** The page, or `failed`. */
  async at(server: Server, path = '/'): Promise<string> {
    const { status, body, jar } = await new Promise<HttpResponse>(resolve => get(server, path, this.#jar, resolve))
    this.#jar = jar
    return status === 200 ? body : 'failed'
  }

  copy(): Shopper {
    return new Shopper(this.#jar)
  }
}

/** Logins, writes and logouts on either server count on the other. `spread` waits until all members have a logout. */
export async function checkSideBySide(
  t: ExecutionContext,
  one: Server,
  other: Server,
  spread?: () => Promise<unknown>,
): Promise<void> {
  for (const [a, b] of [
    [one, other],
    [other, one],
  ] as const) {
    for (const [path, page] of [
      ['/enter/bob', 'bob:'],
      ['/put/tea', 'nobody:tea'],
    ]) {
      const newcomer = new Shopper()
      t.deepEqual([await newcomer.at(a, path), await newcomer.at(b)], [page, page])
    }
    const ann = new Shopper()
    t.deepEqual([await ann.at(a, '/stream/tea'), await ann.at(b)], ['nobody:tea', 'nobody:tea'])
    const beforeLogin = ann.copy()
    t.deepEqual([await ann.at(a, '/login/ann'), await ann.at(b)], ['ann:', 'ann:'])
    for (const way of ['put', 'stream'])
      t.deepEqual([await ann.at(a, `/${way}/${way}`), await ann.at(b)], [`ann:${way}`, `ann:${way}`])
    t.is(await ann.copy().at(b, '/logout'), 'nobody:')
    await spread?.()
    for (const old of [ann, beforeLogin])
      t.deepEqual([await old.copy().at(a), await old.copy().at(b)], ['nobody:', 'nobody:'])
  }
}

/** What `tribeline status` gets from a member. */
export async function migrationOf(cluster: Cluster): Promise<MigrationStatus | undefined> {
  return (await AdminService.of(cluster).ownReport()).members[0]?.status?.migrations?.[0]
}

/** Migrates from a real store, with each integration. `includesIdle`: whether the store can list its ids. */
export async function checkStore(
  t: ExecutionContext,
  store: Store,
  includesIdle: boolean,
  member: ReturnType<typeof loopbackGroup> = loopbackGroup(t),
): Promise<void> {
  for (const integration of INTEGRATIONS) {
    const cluster = await member('a', { replication: { joinTimeoutMs: 0 } })
    const serverAt = (step: Step): Server => migratingShop(sessionsAt(step, integration, store, cluster))
    const [zero, one, two, three] = [serverAt(0), serverAt(1), serverAt(2), serverAt(3)]
    const [idle, writer, leaver] = [new Shopper(), new Shopper(), new Shopper()]
    await idle.at(zero, '/login/ida')
    for (const [who, path] of [
      [writer, '/put/tea'],
      [leaver, '/logout'],
    ] as const) {
      await who.at(one, '/login/cy')
      await who.copy().at(zero, path)
    }
    const sinceMs = Date.now()
    await checkSideBySide(t, zero, one)
    await until(async () => Number((await migrationOf(cluster))?.lastFullPass?.startedAtMs) > sinceMs)
    t.like(await migrationOf(cluster), { lastFullPass: { includesIdle, skipped: 0 }, problem: undefined })
    const pages = await Promise.all([idle, writer, leaver].map(who => who.at(two)))
    t.deepEqual(pages, [includesIdle ? 'ida:' : 'nobody:', 'cy:tea', 'nobody:'])
    await checkSideBySide(t, one, two)
    await cluster.users.endAll('cy')
    t.deepEqual([await writer.at(zero), await writer.at(three)], ['nobody:', 'nobody:'])
    await cluster.leave()
  }
}
