import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import slotOf from 'cluster-key-slot'
import { Cluster as RedisCluster } from 'ioredis'
import { redisHome } from '../../lib/integrations/redis/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { type ClusterServer, redisCluster } from './redis-cluster.js'
import { open } from './redis-group.js'

/** Moves a slot as `redis-cli --cluster reshard` does, but slowly. */
async function move(slot: number, from: ClusterServer, to: ClusterServer): Promise<void> {
  const [fromId = '', toId = ''] = await Promise.all([from, to].map(({ admin }) => admin.cluster('MYID')))
  await to.admin.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId)
  await from.admin.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId)
  for (let keys: string[] = ['']; keys.length > 0; await delay(30)) {
    keys = (await from.admin.call('CLUSTER', 'GETKEYSINSLOT', slot, 4)) as string[]
    if (keys.length > 0) await from.admin.call('MIGRATE', '127.0.0.1', to.port, '', 0, 1_000, 'KEYS', ...keys)
  }
  for (const { admin } of [to, from]) await admin.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId)
}

test('every operation works while slots move, also to a server that has none yet', async t => {
  const [old, added] = (await redisCluster(t, 1, 'empty')) as [ClusterServer, ClusterServer]
  const client = new RedisCluster([{ host: '127.0.0.1', port: old.port }], { lazyConnect: true })
  const member = await loopbackGroup(t)('a', { sessions: { ackTimeoutMs: 5_000, home: redisHome({ client }) } })
  const { sessions, users } = member
  const tags = ['aaaa', 'bbbb', 'cccc']
  const kept = tags.flatMap(tag => Array.from({ length: 20 }, (_, n) => `kept-${n}-${tag}`)).sort()
  for (const id of kept) await users.login(sessions.create({ id, deferred: true }), 'ann', { keepId: true })
  let isMoving = true
  const repeat = async (run: (round: number) => Promise<void>): Promise<void> => {
    for (let round = 0; isMoving; round++) await run(round)
  }
  const visitors = tags.map(tag =>
    repeat(async round => {
      const session = sessions.create({ id: `new-${round}-${tag}`, deferred: true })
      const receipts = [await sessions.commit(session.set('n', 1)), await users.login(session, 'bob')]
      const found = (await open(member, `kept-${round % 20}-${tag}`))!
      receipts.push(await sessions.commit(found.set('n', round)), await session.invalidate())
      t.deepEqual(
        receipts.map(receipt => receipt?.outcome),
        ['met', 'met', 'met', 'met'],
      )
      t.is(await open(member, session.id), undefined)
      await delay(40)
    }),
  )
  const searches = repeat(async () => {
    t.deepEqual([...(await sessions.scan('kept-'))].sort(), kept)
    t.is((await users.listSessions('ann')).sessions.length, kept.length)
  })
  const moves = async (): Promise<void> => {
    for (const key of [...tags, 'tl:user:ann', 'tl:users']) await move(slotOf(key), old, added)
  }
  await Promise.all([...visitors, searches, moves().finally(() => (isMoving = false))])
})
