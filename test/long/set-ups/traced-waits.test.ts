import { tracingChannel } from 'node:diagnostics_channel'
import test, { type ExecutionContext } from 'ava'
import express from 'express'
import session, { sessionOf } from '../../../lib/http/express-session.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { listen } from '../../conformance/passport-apps.js'
import { EMBEDDED, EXTERNAL, type SimulatedGroup } from '../../conformance/set-ups.js'

const CHANNELS = ['session.load', 'session.commit', 'wait', 'keyv', 'counters.exact']
const LAG_MS = 150
/** Simulated time also passes while the real event loop turns. */
const UNTRACED_MS_MAX = 60

/** Adds up the simulated time in which any trace is open, and collects the causes of the waits. */
function traces(t: ExecutionContext, group: SimulatedGroup): { tracedMs: number; readonly causes: Set<string> } {
  const result = { tracedMs: 0, causes: new Set<string>() }
  let [open, sinceMs] = [0, 0]
  const start = (message: unknown): void => {
    if (open++ === 0) sinceMs = group.nowMs()
    const { cause } = message as { cause?: string }
    if (cause !== undefined) result.causes.add(cause)
  }
  const end = (): void => void (--open === 0 && (result.tracedMs += group.nowMs() - sinceMs))
  for (const channel of CHANNELS.map(name => tracingChannel(`tribeline.${name}`))) {
    channel.start.subscribe(start)
    channel.asyncEnd.subscribe(end)
    t.teardown(() => channel.start.unsubscribe(start))
    t.teardown(() => channel.asyncEnd.unsubscribe(end))
  }
  return result
}

for (const setUp of [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]) {
  test.serial(`${setUp.name}: traces cover the time that requests wait for slow members`, async t => {
    const group = await setUp.start(t)
    const [a, b, c] = group.web
    let tookMs = 0
    const serve = (cluster: typeof a): Promise<number> => {
      const [cache, limiter] = [new KeyvTribeline({ cluster }), new RateLimitStore({ cluster })]
      const app = express().use(
        (_req, res, next) => {
          const beganMs = group.nowMs()
          res.on('finish', () => (tookMs = group.nowMs() - beganMs))
          next()
        },
        session({ cluster, secret, saveUninitialized: false }),
      )
      const routes: Record<string, (req: express.Request) => unknown> = {
        write: req => Object.assign(req.session, { at: group.nowMs() }),
        read: () => {},
        login: req => sessionOf(req)!.login('ann', { keep: [] }),
        limited: req => sessionOf(req)!.login('bob', { maxSessions: 1, whenFull: 'refuse', signOn: true }),
        cache: () => cache.set('key', 1),
        hit: () => limiter.increment('key'),
        reset: () => limiter.resetKey('key'),
        endAll: () => cluster.users.endAll('carl'),
        logout: req => sessionOf(req)!.logout(),
      }
      app.get('/:name', async (req, res) => res.end(void (await routes[req.params.name]!(req))))
      return listen(t, app)
    }
    const ports = await Promise.all(group.web.map(serve))
    await group.elapse(3_000)
    group.lag(c, LAG_MS)
    group.delay(b, a, LAG_MS / 2)
    const traced = traces(t, group)
    const untraced: string[] = []
    for (const headers of [undefined, {}]) {
      const browser = new Browser(0)
      if (headers !== undefined) browser.headers = headers
      for (const name of ['write', 'write', 'login', 'limited', 'cache', 'hit', 'reset', 'endAll', 'logout']) {
        for (const [port, path] of [
          [ports[0]!, name],
          [ports[2]!, 'read'],
        ] as const) {
          traced.tracedMs = 0
          t.is((await group.settled(browser.at(port, `/${path}`))).status, 200)
          if (tookMs - traced.tracedMs > UNTRACED_MS_MAX) untraced.push(`${path}: ${traced.tracedMs} of ${tookMs} ms`)
        }
        await group.elapse(1_000)
      }
    }
    t.deepEqual(untraced, [])
    t.true(traced.causes.has('confirmation') && traced.causes.has(setUp.kind === 'delta' ? 'catch-up' : 'load'))
  })
}
