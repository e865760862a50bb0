import test from 'ava'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { EMBEDDED, type Group } from '../../conformance/set-ups.js'

/** Accesses are announced at once, although an absence is short for these sessions. */
const OPTIONS = { replication: { granularityMaxMs: 1_000 } }
const touchesSent = ({ all }: Group): number => all.reduce((sum, one) => sum + one.stats().replication.touchesSent, 0)

acrossSetUps(
  test,
  EMBEDDED.filter(({ kind }) => kind !== 'servers'),
  (test, setUp) => {
    for (const absence of setUp.isDurable ? ['network partition', 'restart'] : ['network partition']) {
      test(`${setUp.name}: after a short ${absence}, a member learns of the accesses that it has missed, with their times`, async t => {
        const group = await setUp.start(t, OPTIONS)
        const [, b, c] = group.web
        const ids = Array.from({ length: 200 }, () => c.sessions.create().id)
        await group.elapse(60_000)
        absence === 'restart' ? group.kill(c) : group.isolate(c)
        await group.elapse(8_000)
        const used = ids.slice(0, 10)
        await group.settled(
          Promise.all(
            used.map(async id => Promise.resolve(b.sessions.load?.(id)).then(() => b.sessions.find(id)!.touch())),
          ),
        )
        const usedAtMs = group.nowMs()
        b.sessions.find(used[0]!)!.invalidate()
        await group.elapse(12_000)
        const before = touchesSent(group)
        group.heal()
        const { sessions } = absence === 'restart' ? await group.settled(group.join('c')) : c
        await group.elapse(10_000)
        const errorsS = used.map(id =>
          Math.round(Math.abs(group.nowMs() - usedAtMs - Number(sessions.find(id)?.idleMs)) / 2_000),
        )
        t.deepEqual(errorsS, [Number.NaN, ...Array(9).fill(0)])
        // An owner that has got a whole partition meanwhile is also told of all its accesses, once.
        const moved = setUp.kind === 'backup' && absence !== 'restart' ? ids.length : 0
        t.true(touchesSent(group) - before <= 50 + moved, `${touchesSent(group) - before} touches`)
      })
    }
  },
)

test('a member that returns learns of more accesses than one search finds', async t => {
  const group = await EMBEDDED[0]!.start(t, OPTIONS)
  const [a, b] = group.web
  const sessions = Array.from({ length: 5_100 }, () => a.sessions.create())
  await group.elapse(15_000)
  group.isolate(b)
  await group.elapse(8_000)
  for (const session of sessions) session.touch()
  await group.elapse(2_000)
  group.heal()
  await group.elapse(10_000)
  t.true(sessions.every(({ id }) => b.sessions.find(id)!.idleMs < 13_000))
})
