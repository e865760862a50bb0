import test from 'ava'
import { createCluster, dispatch, type Interceptor } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { settled } from './counters.js'

const NAMES = ['a', 'b', 'c']

/** Three members that all have so many sessions of Ann. `sent` gets their messages from then on. */
async function groupWith(count: number) {
  const sent: { from: string; topic: string; ack: string }[] = []
  const tap = (from: string): Interceptor => ({
    name: 'tap',
    send(message, next) {
      sent.push({ from, topic: message.topic, ack: message.ack })
      next(message)
    },
  })
  const group = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, interceptors: [tap(name), dispatch()] }),
  })
  await group.started(...NAMES)
  const { sessions, users } = group.node('a')
  for (let n = 0; n < count; n++) await settled(group, users.login(sessions.create({ deferred: true }), 'ann')!)
  await group.run(2_000)
  sent.length = 0
  return { group, users, sent }
}

for (const count of [3, 200]) {
  test(`endAll ends ${count} sessions ahead of its revocation, so that no other member ends them too`, async t => {
    const { group, users, sent } = await groupWith(count)
    t.like(await settled(group, users.endAll('ann')), { outcome: 'met', sessions: count })
    await group.run(50)
    for (const name of NAMES) t.is(group.node(name).users.count('ann'), 0)
    t.deepEqual(
      sent.filter(({ topic }) => topic === '~sessions').map(({ from, ack }) => `${from} ${ack}`),
      [...Array(count).fill('a none'), 'a applied'],
    )
  })
}

test('the revocation of endAll does not queue behind the ends of very many sessions', async t => {
  const { group, users, sent } = await groupWith(1_000)
  t.like(await settled(group, users.endAll('ann')), { outcome: 'met', sessions: 1_000 })
  for (const name of NAMES) t.is(group.node(name).users.count('ann'), 0)
  t.is(
    sent.filter(({ topic }) => topic === '~sessions').findIndex(({ ack }) => ack === 'applied'),
    256,
  )
})

test('a logout sends its write and one notice', async t => {
  const { group, users, sent } = await groupWith(1)
  t.like(await settled(group, users.logout(users.sessions('ann')[0]!)!), { outcome: 'met' })
  await group.run(50)
  t.deepEqual(
    sent.map(({ topic }) => topic),
    ['~sessions', '~ids'],
  )
})
