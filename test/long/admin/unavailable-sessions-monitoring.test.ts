import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { format, inspect } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import debugging from 'debug'
import { AdminService, metricsText } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { Browser, secret, signed } from '../../conformance/adapter-suite.js'
import { cartAt, frontEnds } from '../../conformance/front-ends.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'

const WEB = { sessions: { manager: 'backup', weight: 0 } } as const

/** The causes that a default scrape has counted. */
async function causesOf(cluster: Cluster): Promise<Record<string, number>> {
  const { text } = await metricsText(AdminService.of(cluster))
  const samples = text.matchAll(/^tribeline_requests_unavailable_total\{.*cause="(\w+)".* ([1-9]\d*)$/gm)
  return Object.fromEntries([...samples].map(([, cause, count]) => [cause, Number(count)]))
}

function listen(t: ExecutionContext, channel: string, listener: (message: unknown) => void): void {
  subscribe(channel, listener)
  t.teardown(() => void unsubscribe(channel, listener))
}

/** The events of each message. A trace begins with its channel and the URL of the request in whose context it started. */
function tracesOf(t: ExecutionContext): Map<unknown, string> {
  const traces = new Map<unknown, string>()
  const urls = new AsyncLocalStorage<string>()
  t.teardown(() => urls.disable())
  listen(t, 'http.server.request.start', message => urls.enterWith((message as { request: Request }).request.url))
  for (const name of ['load', 'commit'])
    for (const event of ['start', 'end', 'error', 'asyncStart', 'asyncEnd'])
      listen(t, `tracing:tribeline.session.${name}:${event}`, message =>
        traces.set(message, `${traces.get(message) ?? `${name} ${urls.getStore()}`} ${event}`),
      )
  return traces
}

function debugLines(t: ExecutionContext): string[] {
  const lines: string[] = []
  const { log } = debugging
  debugging.log = (...parts: unknown[]) => void lines.push(format(...parts))
  debugging.enable('tribeline:web,tribeline:sessions')
  t.teardown(() => {
    debugging.disable()
    debugging.log = log
  })
  return lines
}

for (const { name, serve } of frontEnds) {
  test(`${name}: each 503 is counted once, by its cause`, async t => {
    const start = loopbackGroup(t)
    const holder = await start('holder', { sessions: { manager: 'backup' } })
    const [first, second, full, lone] = await Promise.all([
      start('web1', WEB),
      start('web2', WEB),
      loopbackGroup(t)('full', { sessions: { maxActiveSessions: 1 } }),
      loopbackGroup(t)('lone', { sessions: { quorum: 2 } }),
    ])
    const browser = new Browser(0)
    const fails = async (cluster: Cluster): Promise<void> =>
      void t.regex(await cartAt(new Browser(0, browser.cookies), await serve(t, cluster), '/?cart=x'), /^(503|broken)$/)
    full.sessions.create()
    await fails(full)
    t.is(await cartAt(browser, await serve(t, first), '/?cart=tea'), 'tea')
    await fails(lone)
    await holder.leave()
    await until(() => first.members.length === 1 && second.members.length === 1)
    await fails(second)
    browser.cookies.clear()
    await fails(first)
    t.deepEqual(await Promise.all([full, lone, second, first].map(causesOf)), [
      { full: 1 },
      { no_quorum: 1 },
      { read_failed: 1 },
      { write_failed: 1 },
    ])
  })
}

test.serial(
  'all front ends trace in the context of the request, and neither traces nor debug output have an id',
  async t => {
    const start = loopbackGroup(t)
    await start('holder', { sessions: { manager: 'backup' } })
    const [first, second, gone] = await Promise.all([start('web1', WEB), start('web2', WEB), start('web3', WEB)])
    await gone.leave()
    const [traces, lines] = [tracesOf(t), debugLines(t)]
    const hidden = [secret]
    first.sessions.on('created', ({ id }) => hidden.push(id.slice(0, 6)))
    for (const { name, serve } of frontEnds) {
      const browser = new Browser(await serve(t, first))
      await browser.get('/?cart=tea')
      await until(() => [...traces.values()].every(one => one.endsWith('asyncEnd')))
      const port = await serve(t, second)
      traces.clear()
      await browser.at(port, '/?cart=milk')
      await browser.at(port, '/read')
      await new Browser(await serve(t, gone), browser.cookies).get('/gone')
      await browser.at(port, '/logout')
      t.deepEqual(
        [...traces.values()],
        [
          'load /?cart=milk start end asyncStart asyncEnd',
          'commit /?cart=milk start end asyncStart asyncEnd',
          'load /read start end asyncStart asyncEnd',
          'load /gone start end error asyncStart asyncEnd',
          'load /logout start end asyncStart asyncEnd',
          'commit /logout start end asyncStart asyncEnd',
        ],
        name,
      )
      const told = lines.splice(0).join('\n') + inspect(traces, { depth: null })
      t.regex(told, /no session: .*write of \d+ bytes.*503 \(stopped\).*session ended/s, name)
      t.deepEqual(
        hidden.filter(text => told.includes(text)),
        [],
        name,
      )
    }
    t.true(hidden.length > frontEnds.length)
  },
)

test.serial('a commit that throws is traced with nothing but the code of its error', async t => {
  const { sessions } = await loopbackGroup(t)('a', { sessions: { maxActiveSessions: 1 } })
  sessions.create()
  const traces = tracesOf(t)
  t.throws(() => sessions.create(), { message: /no room/ })
  const code = 'SESSION_UNAVAILABLE'
  t.deepEqual([...traces.keys()], [{ bytes: 0, error: Object.assign(new Error(code), { code }) }])
})

test.serial('the debug output tells a missing cookie from a wrong signature and an unknown id', async t => {
  const port = (await frontEnds[0]?.serve(t, await loopbackGroup(t)('a'))) ?? 0
  const lines = debugLines(t)
  for (const cookies of [[], [signed('xyzzy', 'wrong')], [signed('xyzzy')]]) await new Browser(port, cookies).get('/')
  t.regex(lines.join(), /has no cookie tribeline\.sid.*signed with another secret.*has ended or is unknown/)
  t.notRegex(lines.join(), /xyzzy/)
})
