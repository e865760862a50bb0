import test from 'ava'
import sinon from 'sinon'
import { Connection } from '../../lib/channel/transport/connection.js'
import { SessionGate } from '../../lib/http/requests/session-gate.js'
import { Notices } from '../../lib/sessions/session/ids/notices.js'
import { SessionWriter } from '../../lib/sessions/session/session-writer.js'
import { Shops } from './http/shops.js'

/** What a response does in which order. */
const CASES = [
  ['/write/tea/small', 'commit', ['commit', 'flush', 'flush', 'session cookie', 'last-write cookies']],
  ['/logout', 'session cookie', ['session cookie', 'notice', 'flush', 'flush', 'last-write cookies']],
] as const

test.serial('a write leaves before its cookies are made, and so does the notice of a changed cookie', async t => {
  const shops = new Shops(1)
  await shops.group.started('a', 'b', 'c')
  let { jar } = await shops.request('a', '/login/ann/plain')
  const sandbox = sinon.createSandbox()
  t.teardown(() => sandbox.restore())
  const spies = {
    commit: sandbox.spy(SessionWriter.prototype, 'commit'),
    notice: sandbox.spy(Notices.prototype, 'sendWithin'),
    flush: sandbox.spy(Connection.prototype, 'flush'),
    'session cookie': sandbox.spy(SessionGate.prototype, 'plan'),
    'last-write cookies': sandbox.spy(SessionGate.prototype, 'seenCookies'),
  }
  for (const [path, first, expected] of CASES) {
    sandbox.resetHistory()
    ;({ jar } = await shops.request('a', path, jar))
    const steps = Object.entries(spies)
      .flatMap(([name, spy]) => (spy as sinon.SinonSpy).getCalls().map(call => ({ name, call })))
      .sort((a, b) => (a.call.calledBefore(b.call) ? -1 : 1))
      .map(({ name }) => name)
    t.deepEqual(steps.slice(steps.indexOf(first), steps.indexOf('last-write cookies') + 1), [...expected], path)
  }
})
