import test from 'ava'
import { EXTERNAL, PERSIST } from '../../conformance/set-ups.js'
import { unstoredLogouts } from '../../conformance/unstored-logouts.js'

const redis = EXTERNAL.find(({ kind }) => kind === 'redis')!
for (const setUp of [redis, PERSIST]) unstoredLogouts(test.serial, setUp)

for (const [onShortfall, expected] of [
  ['report', 'unknown'],
  ['throw', 'SESSION_UNAVAILABLE'],
] as const) {
  test.serial(
    `with onShortfall: '${onShortfall}', the promise of a logout that Redis has not stored gives ${expected}`,
    async t => {
      const group = await redis.start(t, { sessions: { onShortfall } })
      const [a] = group.web
      const session = a.sessions.create().set('user', 'ann')
      await group.settled(a.sessions.commit(session))
      group.isolate(a)
      t.is(
        await group.settled(
          session.invalidate()!.then(
            ({ outcome }) => outcome,
            ({ code }) => code,
          ),
        ),
        expected,
      )
    },
  )
}
