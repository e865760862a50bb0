import test from 'ava'
import { TribelineStore } from '../../../lib/web/http/stores/express-session.js'
import { sessionStoreSuite } from '../../conformance/session-store-suite.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

for (const setUp of EMBEDDED) {
  sessionStoreSuite(test.serial, setUp.name, async t => {
    const group = await setUp.start(t)
    const [cluster] = group.web
    const now = (): number => cluster.sessions.wallMs()
    return { store: new TribelineStore({ cluster }), now, slackMs: 200, run: group.settled, elapse: group.sleep }
  })
}
