import test, { type ExecutionContext } from 'ava'
import { encodeText } from '../../../lib/channel/wire/text.js'
import { dispatch, type Interceptor, tcpFailureDetector } from '../../../lib/index.js'
import { type Fact, Notices } from '../../../lib/sessions/session/ids/notices.js'
import { EMBEDDED, type EmbeddedSetUp } from '../../conformance/set-ups.js'
import { get, type HttpResponse, type Jar } from '../../simulation/http/memory-http.js'
import { type Action, loginSite, type Mount } from '../../simulation/ids/login-site.js'

/** One browser at the first member. Each visit returns its duration, and the notices that all members have sent for it. */
async function browse(t: ExecutionContext, setUp: EmbeddedSetUp, mount: Mount) {
  let notices = 0
  const counter: Interceptor = {
    name: 'counter',
    send(message, next) {
      if (message.topic === '~ids') notices++
      next(message)
    },
  }
  const group = await setUp.start(t, {
    // Each member needs its own.
    get interceptors() {
      return [counter, dispatch(), tcpFailureDetector()]
    },
  })
  const server = loginSite(group.web[0], mount, group.sleep)
  let jar: Jar = new Map()
  async function visit(action: Action) {
    const [before, startMs] = [notices, group.nowMs()]
    const path = `/?order=${encodeURIComponent(JSON.stringify({ action, user: 'ann', login: 'ann' }))}`
    const response = await group.settled(new Promise<HttpResponse>(resolve => get(server, path, jar, resolve)))
    const ms = group.nowMs() - startMs
    t.is(response.status, 200)
    jar = response.jar
    await group.elapse(300)
    return { ms, notices: notices - before }
  }
  return { group, visit }
}

const VISITS: Record<Exclude<Mount, 'drop-in'>, readonly Action[]> = {
  middleware: ['passport', 'changeId', 'keep', 'logout', 'write', 'login', 'login', 'message'],
  store: ['passport', 'keep', 'logout', 'write', 'passport', 'message'],
}

for (const setUp of EMBEDDED.filter(({ isDurable }) => !isDurable)) {
  for (const mount of ['middleware', 'store'] as const) {
    test(`session ids: ${setUp.name}, ${mount}: a login or new id sends one notice, and a logout at most two`, async t => {
      const { visit } = await browse(t, setUp, mount)
      // The first write has no helper cookies, so it may wait for all owners.
      t.true((await visit('write')).notices <= 1)
      // With more than two owners, a logout first waits for a round trip to all of them.
      const logout = setUp.kind === 'delta' ? 2 : 1
      const expected: Partial<Record<Action, number>> = { write: 0, logout, message: logout }
      for (const action of ['write', ...VISITS[mount]] as const)
        t.is((await visit(action)).notices, expected[action] ?? 1, action)
    })
  }
}

test('session ids: a login waits up to 200 ms for a member that hangs, and not for one that is known to be silent', async t => {
  const { group, visit } = await browse(t, EMBEDDED[0]!, 'middleware')
  await visit('write')
  group.isolate(group.web[2])
  const silent = new Promise(resolve => group.web[0].once('memberSilent', resolve))
  const first = await visit('passport')
  t.true(first.ms >= 200 && first.ms < 220, `${first.ms} ms`)
  await group.settled(silent)
  for (const action of ['message', 'passport', 'changeId'] as const) {
    const { ms } = await visit(action)
    t.true(ms < 20, `${action}: ${ms} ms`)
  }
  t.is(group.web[0].members.length, 2)
})

test('Notices rejects a damaged notice as a whole, and accepts unknown kinds', t => {
  const applied: Fact[] = []
  let receive = (_payload: Uint8Array): string => ''
  const channel = { topic: (_name: string, listener: { receive: typeof receive }) => void (receive = listener.receive) }
  new Notices({ channel, apply: (fact: Fact) => applied.push(fact) } as never)
  const facts = ['null', '"gone"', '["gone"]', '["gone",1]', '["cookie","a"]', `["gone","${'a'.repeat(513)}"]`]
  for (const text of ['', '{', 'null', '{}', ...facts.map(fact => `[["gone","a"],${fact}]`)])
    t.is(receive(encodeText(text)), 'rejected', text)
  t.deepEqual(applied, [])
  t.is(receive(encodeText('[["later","a"]]')), 'applied')
})
