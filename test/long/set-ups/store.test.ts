import test from 'ava'
import { TribelineStore } from '../../../lib/http/stores/express-session.js'
import { sessionStoreSuite } from '../../conformance/session-store-suite.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

for (const setUp of EMBEDDED) {
  // The cases share a group, because none of them has a fault. Each sees only the sessions with its prefix.
  let started: ReturnType<typeof setUp.start> | undefined
  let cases = 0
  sessionStoreSuite(test.serial, setUp.name, async t => {
    started ??= setUp.start(t)
    const group = await started
    const [cluster] = group.web
    const now = (): number => cluster.sessions.wallMs()
    const store = new TribelineStore({ cluster, prefix: `case${++cases}:` })
    return { store, now, slackMs: 200, run: group.settled, elapse: group.sleep }
  })
}
