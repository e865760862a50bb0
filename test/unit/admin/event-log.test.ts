import { EventEmitter } from 'node:events'
import test from 'ava'
import type { AdminCluster } from '../../../lib/admin/admin-host.js'
import { EventLog } from '../../../lib/admin/event-log.js'

function host(): {
  log: EventLog
  cluster: EventEmitter
  sessions: EventEmitter
  rebalancer: EventEmitter
  others: string[]
  clock: { ms: number }
} {
  const clock = { ms: 50_000 }
  const others = ['b']
  const sessions = new EventEmitter()
  const channel = { hosts: others, clusterTime: () => clock.ms }
  const rebalancer = new EventEmitter()
  const cluster = Object.assign(new EventEmitter(), { name: 'a', sessions, channel, rebalancer })
  return { log: new EventLog(cluster as unknown as AdminCluster), cluster, sessions, rebalancer, others, clock }
}

test('all shortfalls within ten seconds become one event', t => {
  const { log, sessions, clock } = host()
  sessions.emit('shortfall')
  t.deepEqual(log.last(5), [
    { atMs: 50_000, level: 'problem', text: 'One write by a had too few acknowledgements in time' },
  ])
  for (let n = 0; n < 999; n++) sessions.emit('shortfall')
  clock.ms += 11_000
  sessions.emit('shortfall')
  t.deepEqual(
    log.last(5).map(({ atMs, text }) => [atMs, text.replace(/ by .*/, '')]),
    [
      [61_000, 'One write'],
      [50_000, '1000 writes'],
    ],
  )
})

test('the log tells where clients were sent, why that stopped, and who switched it', t => {
  const { log, rebalancer, clock } = host()
  rebalancer.emit('moved', 1, 'c')
  rebalancer.emit('moved', 20, 'b')
  rebalancer.emit('moved', 22, 'b')
  clock.ms += 11_000
  rebalancer.emit('moved', 3, 'b')
  rebalancer.emit('stopped', 'Clients came back')
  rebalancer.emit('switched', false, 40_000)
  t.deepEqual(
    log.last(9).map(({ atMs, level, text }) => [atMs, level, text]),
    [
      [40_000, 'info', 'Rebalancing was switched off'],
      [61_000, 'problem', 'a does not move clients any more. Clients came back'],
      [61_000, 'info', 'a moved 3 clients to b'],
      [50_000, 'info', 'a moved 42 clients to b'],
      [50_000, 'info', 'a moved one client to c'],
    ],
  )
})

test('the log names repairs, but not the copying at the start', t => {
  const { log, cluster } = host()
  const none = { running: false, pulls: 0, fetches: 0, comparisons: 0, divergences: 0, stalls: 0 }
  Object.assign(cluster, { state: 'joining' })
  log.noteRepairs(none)
  Object.assign(cluster, { state: 'ready' })
  log.noteRepairs({ ...none, comparisons: 1 })
  log.noteRepairs({ ...none, comparisons: 1, pulls: 9 })
  t.deepEqual(log.last(9), [])
  log.noteRepairs({ ...none, comparisons: 2, pulls: 9, fetches: 2, divergences: 1, stalls: 1 })
  t.deepEqual(
    log.last(9).map(({ level, text }) => [level, text]),
    [
      ['problem', 'a stalled for more than a second'],
      ['problem', 'a found that its copy differed from that of another member, and repaired it'],
      ['info', 'a compared all its sessions with those of another member'],
      ['info', 'a had missed writes, and fetched 2 sessions'],
    ],
  )
})

test('a member that is alone has nobody to confirm its changes, and that is no event', t => {
  const { log, sessions, others } = host()
  others.length = 0
  sessions.emit('shortfall')
  t.deepEqual(log.last(5), [])
})

test('the event log tracks the silent members, and forgets old events', t => {
  const { log, cluster } = host()
  cluster.emit('memberSilent', { name: 'b' })
  t.deepEqual([...log.silent], ['b'])
  cluster.emit('memberAnswers', { name: 'b' })
  t.deepEqual([...log.silent], [])
  t.deepEqual(
    log.last(1).map(({ text }) => text),
    ['b responds again'],
  )
  cluster.emit('memberDisappeared', { name: 'b' }, 'dead')
  t.like(log.last(1), [{ level: 'problem' }])
  for (let n = 0; n < 300; n++) cluster.emit('memberAdded', { name: `n${n}` })
  t.is(log.last(1_000).length, 200)
})

test('visits of commands are no events', t => {
  const { log, cluster } = host()
  for (const event of ['memberAdded', 'memberAnswers', 'memberDisappeared', 'memberSilent']) {
    cluster.emit(event, { name: 'status-1', isGuest: true }, 'dead')
  }
  t.deepEqual([log.last(9), log.silent.size], [[], 0])
})

test('many logouts leave room for other events', t => {
  const { log, cluster, clock } = host()
  cluster.emit('memberAdded', { name: 'b' })
  for (let n = 0; n < 300; n++, clock.ms += 1_000) log.noteLogout(`user${n}`)
  const texts = log.last(200).map(({ text }) => text)
  t.deepEqual([texts[0], texts.at(-1)], ['Forced logout of user299', 'b joined'])
})

test('a mass logout is one event, however long it takes', t => {
  const { log, cluster, clock } = host()
  cluster.emit('memberAdded', { name: 'b' })
  log.noteLogout('ann')
  clock.ms += 60_000
  for (let n = 0; n < 30_000; n++, clock.ms += 2) log.noteLogout(`user${n}`)
  clock.ms += 60_000
  log.noteLogout('bob')
  t.deepEqual(
    log.last(200).map(({ text }) => text),
    ['Forced logout of bob', 'Forced logout of more than 100 users', 'b joined'],
  )
})
