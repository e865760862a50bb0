import { promisify } from 'node:util'
import test from 'ava'
import { encodeText } from '../../../lib/channel/wire/text.js'
import { TribelineStore } from '../../../lib/http/express.js'
import type { Cluster } from '../../../lib/index.js'
import { digestOf, FORMER_ID } from '../../../lib/sessions/session/ids/history-table.js'
import { PUBLIC_ID } from '../../../lib/sessions/session/session.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { EMBEDDED, type Group, PERSIST } from '../../conformance/set-ups.js'
import { collectGarbage } from '../../helpers/collect-garbage.js'

const DELTA = EMBEDDED[0]!
const LIMIT = 1_500_000
/** A session of 1 KB counts 1.8 KB packed, and 5.5 KB as an object. */
const ATTRIBUTES = Array.from({ length: 8 }, (_, n) => [`field${n}`, 'x'.repeat(125)] as const)

async function logInMany(group: Group, count: number, attributes = ATTRIBUTES): Promise<string[]> {
  const [{ sessions, users }] = group.web
  const ids: string[] = []
  for (let n = 0; n < count; n++) {
    const session = sessions.create({ attributes })
    users.login(session, `user${n}`)
    ids.push(session.id)
    if (n % 50 === 0) await group.elapse(20)
  }
  await group.elapse(2_000)
  return ids
}

function memoryOf(member: Cluster): { unpacked: number; packedBytes: number } {
  const { unpacked, packedBytes } = member.stats().replication
  return { unpacked, packedBytes }
}

acrossSetUps(test, [...EMBEDDED.filter(({ isDurable }) => !isDurable), PERSIST], (test, setUp) => {
  test(`${setUp.name}: population: reads, lists and a join leave idle sessions packed`, async t => {
    const group = await setUp.start(t, { sessions: { maxMemoryBytes: LIMIT, maxInactiveInterval: 100 } })
    const ids = await logInMany(group, 600)
    const [, { sessions, users }] = group.web
    await group.elapse(10_000)
    const before = group.all.map(memoryOf)
    // A member with all sessions is near its limit. With partitions, it has memory to spare for the written ones.
    const objectBytes = LIMIT / (group.web[0].stats().placement === undefined ? 16 : 3)
    t.true(
      before.every(({ unpacked }) => unpacked <= objectBytes / 5_000),
      JSON.stringify(before),
    )
    const read = async (id: string, n: number): Promise<unknown> => {
      await sessions.load?.(id)
      const session = sessions.find(id)
      session?.touch()
      return session?.principal === `user${n}` && (await users.listSessions(`user${n}`)).sessions.length
    }
    t.deepEqual(new Set(await group.settled(Promise.all(ids.map(read)))), new Set([1]))
    await group.elapse(3_000)
    t.deepEqual(group.all.map(memoryOf), before)
    const owners = group.all.filter(member => member.stats().placement?.held !== 0)
    const idleMs = owners.flatMap(member => ids.map(id => member.sessions.find(id)?.idleMs ?? 0))
    t.true(Math.max(...idleMs) < 5_000, 'the other members have noted the reads')
    t.is(memoryOf(await group.settled(group.join('d'))).unpacked, 0)
    await t.notThrowsAsync(logInMany(group, 20))
  })

  test(`${setUp.name}: population: an explicit unpackedRecordsMax replaces the bound in bytes`, async t => {
    const group = await setUp.start(t, { sessions: { maxMemoryBytes: LIMIT }, replication: { unpackedRecordsMax: 60 } })
    await logInMany(group, 200)
    t.is(Math.max(...group.all.map(member => memoryOf(member).unpacked)), 60)
  })
})

test('population: a new member takes only recent logins for recent', async t => {
  const group = await DELTA.start(t)
  const [{ sessions }] = group.web
  const replace = (formerId: string) => {
    const session = sessions.create({ deferred: true, attributes: ATTRIBUTES })
    session.setReserved(FORMER_ID, encodeText(digestOf(formerId)))
    sessions.commit(session)
    return session
  }
  const [, active] = [replace('idle'), replace('active')]
  await group.elapse(310_000)
  active.touch()
  replace('recent')
  await group.elapse(2_000)
  const joined = await group.settled(group.join('d'))
  t.deepEqual(
    ['idle', 'active', 'recent'].filter(id => joined.sessions.isFormerId?.(id)),
    ['recent'],
  )
})

test('population: a session that is due after hours expires on time', async t => {
  const group = await DELTA.start(t)
  const [a, ...others] = group.web
  for (const other of others) await group.settled(other.leave())
  a.sessions.create({ maxInactiveInterval: 4_000 })
  await group.elapse(4_120_000)
  t.is(a.sessions.size, 1)
  await group.elapse(4_000)
  t.is(a.sessions.size, 0)
})

test('population: lists are complete, and a clear that takes many turns also ends a session with a new id', async t => {
  const group = await DELTA.start(t)
  const [a] = group.web
  const ids = await logInMany(group, 2_100, [])
  const store = new TribelineStore({ cluster: a })
  t.is(await group.settled(promisify(store.length.bind(store))()), 2_100)
  const { principals } = await group.settled(a.users.listPrincipals({ limit: 1_000 }))
  t.deepEqual(
    principals.map(({ principal }) => principal),
    ids
      .map((_, n) => `user${n}`)
      .sort()
      .slice(0, 1_000),
  )
  let left: string[] = []
  a.sessions.once('destroyed', () =>
    setImmediate(() => {
      left = [...a.sessions.ids()]
      a.sessions.find(left.at(-1) ?? '')?.changeId()
    }),
  )
  await group.settled(promisify(store.clear.bind(store))())
  t.true(left.length > 1_000, 'the event loop has turned')
  t.is(a.sessions.size, 0)
})

test('population: expireSessionsOnShutdown ends many sessions in several turns', async t => {
  const group = await DELTA.start(t, { sessions: { expireSessionsOnShutdown: true } })
  const [a, b] = group.web
  await logInMany(group, 350, [])
  let left = 0
  a.sessions.once('destroyed', () => group.clockOf(a).soon(() => (left = a.sessions.size)))
  await group.settled(a.leave())
  t.deepEqual([left, b.sessions.size], [325, 0])
})

test('population: the next holder of a folder with many sessions stores those that the folder lacks', async t => {
  const group = await PERSIST.start(t)
  const [a, b, c] = group.web
  await group.settled(c.leave())
  await logInMany(group, 2_100, [])
  group.kill(a)
  for (let n = 0; n < 100; n++) {
    b.sessions.create()
    await group.elapse(50)
  }
  await group.settled(b.leave())
  t.is((await group.settled(group.join('a'))).sessions.size, 2_200)
})

test('population: at the limit, the search for an anonymous session takes short turns, and refuses only when it has failed', async t => {
  let checks = 0
  const isAnonymous = ({ principal }: { principal: string | undefined }): boolean =>
    ++checks > 0 && principal === undefined
  const group = await DELTA.start(t, { sessions: { maxActiveSessions: 2_101, isAnonymous } })
  const [{ sessions, users }] = group.web
  await logInMany(group, 2_100, [])
  const guests = [sessions.create(), sessions.create()]
  t.is(checks, 1_000)
  await group.elapse(100)
  guests.push(sessions.create())
  t.deepEqual(
    guests.map(({ isValid }) => isValid),
    [false, true, true],
  )
  for (const guest of guests.slice(1)) users.login(guest, 'ann')
  t.throws(() => sessions.create(), { code: 'SESSION_UNAVAILABLE' })
})

test('population: a web server keeps nothing of the sessions that its cache has packed', async t => {
  const group = await EMBEDDED.find(({ name }) => name === 'servers')!.start(t, { sessions: { maxMemoryBytes: LIMIT } })
  const [{ sessions }] = group.web
  const loaded: WeakRef<object>[] = []
  for (const id of await logInMany(group, 150)) {
    await group.settled(sessions.load?.(id))
    const bytesOfId = (): Uint8Array => sessions.find(id)!.pendingDelta.base(PUBLIC_ID)!
    t.is(bytesOfId(), bytesOfId(), 'these bytes live as long as the loaded attributes')
    loaded.push(new WeakRef(bytesOfId()))
  }
  await group.settled(undefined)
  collectGarbage()
  const kept = loaded.filter(one => one.deref() !== undefined).length
  t.true(kept < 50, `${kept} sessions`)
})
