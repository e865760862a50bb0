import test from 'ava'
import type { Session } from '../../../lib/sessions/session/session.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

for (const setUp of EMBEDDED.filter(({ kind, isDurable }) => kind !== 'delta' && !isDurable)) {
  test.serial(
    `${setUp.name}: restart of all: an old cookie gets no 503 and no long wait, also while partitions move`,
    async t => {
      const group = await setUp.start(t)
      const old = Array.from({ length: 400 }, (_, n) => group.web[0].sessions.create({ id: `session-${n * 7_919}` }))
      const { all } = group
      for (const member of all) group.kill(member)
      await group.settled(Promise.all(all.map(({ name }) => group.join(name))))
      await group.elapse(10_000)
      const [{ sessions }] = group.web
      const waitOf = async ({ id, writeToken = '' }: Session): Promise<number> => {
        const startMs = sessions.wallMs()
        await sessions.load?.(id, [writeToken])
        return sessions.wallMs() - startMs
      }
      t.true((await group.settled(waitOf(old.pop() as Session))) < 1_000)

      const restart = async (): Promise<void> => {
        for (const member of group.all.filter(({ name }) => name !== 'a' && setUp.sessionsOf(name).weight !== 0)) {
          await member.drain({ graceMs: 1_500 })
          group.kill(member)
          await group.join(member.name)
        }
      }
      const visits = Promise.allSettled(old.map((session, n) => group.sleep(n * 30).then(() => waitOf(session))))
      const [results] = await group.settled(Promise.all([visits, restart()]))
      t.is(results.filter(({ status }) => status === 'rejected').length, 0)
    },
  )
}
