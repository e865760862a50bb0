import test from 'ava'
import { sharedCluster } from '../../../lib/index.js'
import { runScript } from '../../helpers/run-script.js'

const PRELUDE = `import { hasSubscribers } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { sharedCluster } from 'tribeline'
const options = {
  secret: crypto.randomUUID(),
  persist: false,
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  replication: { joinTimeoutMs: 0 },
}
const shared = sharedCluster(options)
const send = signal => setInterval(() => {}, 1_000) && process.kill(process.pid, signal)
async function serveOnce(handler) {
  const server = createServer(handler).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const [response] = await once(get({ host: '127.0.0.1', port: server.address().port, agent: false }), 'response')
  response.resume()
  return server
}
`

function run(script: string, env: NodeJS.ProcessEnv = {}): Promise<{ code: number; stdout: string; stderr: string }> {
  return runScript(PRELUDE + script, { NODE_ENV: 'development', FORCE_COLOR: '0', ...env }).then(
    output => ({ code: 0, ...output }),
    error => error,
  )
}

test('cleanup is awaited once, after the drain, even if the signal is repeated', async t => {
  const result = await run(`const cluster = await shared()
    shared.drainOnSignal({ graceMs: 0, async cleanup() {
      console.log(cluster.state, process.listenerCount('SIGTERM'))
      await Promise.all([once(process, 'SIGTERM'), send('SIGTERM')])
      console.log('clean')
    } })
    send('SIGTERM')`)
  t.like(result, { code: 0, stdout: 'left 1\nclean\n' })
})

for (const [cleanup, reason] of [
  ['JSON.parse("{")', /CLEANUP_FAILED.*SyntaxError/],
  ['new Promise(() => {})', /CLEANUP_FAILED.*not finished/],
] as const) {
  test(`the cleanup ${cleanup} gives a warning and exit code 1`, async t => {
    const { code, stderr } = await run(`shared.drainOnSignal({ cleanup: () => ${cleanup} })
      await shared()
      process.kill(process.pid, 'SIGINT')`)
    t.is(code, 1)
    t.regex(stderr, reason)
  })
}

for (const signal of ['SIGTERM', 'SIGINT']) {
  test(`at ${signal}, beforeLeave runs once for all clusters, between the requests and the cleanup`, async t => {
    const result = await run(`const [own, other] = [await createCluster({ ...options, group: 'own' }), await shared()]
      other.drainOnSignal()
      const say = step => console.log(step, own.state, other.state)
      own.drainOnSignal({ graceMs: 0, beforeLeave: () => delay(300).then(() => say('work')), cleanup: () => say('cleanup') })
      await serveOnce((req, res) => send('${signal}') && delay(300).then(() => res.end(say('request'))))`)
    t.like(result, { code: 0, stdout: 'request draining draining\nwork draining draining\ncleanup left left\n' })
  })
}

for (const [before, work, code, stderr] of [
  ['await (await shared()).drain({ graceMs: 0 })', '0', 0, /^$/],
  ['', '0', 0, /^$/],
  ['await shared()', 'JSON.parse("{")', 1, /BEFORE_LEAVE_FAILED.*SyntaxError/],
  ['await shared()', 'new Promise(() => {})', 1, /BEFORE_LEAVE_FAILED.*not finished/],
] as const) {
  test(`after "${before}", the beforeLeave ${work} gives exit code ${code}`, async t => {
    const result = await run(`const beforeLeave = () => console.log('work') ?? ${work}
      shared.drainOnSignal({ requestTimeoutMs: 200, beforeLeave, cleanup: () => console.log('cleanup') })
      ${before}
      send('SIGINT')`)
    t.like(result, { code, stdout: 'work\ncleanup\n' })
    t.regex(result.stderr, stderr)
  })
}

for (const [platform, stdout] of [
  ['undefined', 'draining\n'],
  ["{ get: () => ({ waitUntil: () => console.log('platform') }) }", 'platform\n'],
]) {
  test(`the work after a response of Next.js finishes, unless the platform has a hook: ${platform}`, async t => {
    const script = `const hook = Symbol.for('@next/request-context')
      const platform = globalThis[hook] = ${platform}
      shared.drainOnSignal()
      const cluster = await shared()
      globalThis[hook].get().waitUntil(delay(500).then(() => platform ?? console.log(cluster.state)))
      send('SIGINT')`
    t.like(await run(script, { NEXT_RUNTIME: 'nodejs', NEXT_MANUAL_SIG_HANDLE: 'true' }), { code: 0, stdout })
  })
}

test('drainOnSignal of a cluster drains it, and the shared ones too', async t => {
  const result = await run(`const [own, other] = [await createCluster({ ...options, group: 'own' }), await shared()]
    own.drainOnSignal({ graceMs: 0, cleanup: () => console.log(own.state, other.state) })
    send('SIGTERM')`)
  t.like(result, { code: 0, stdout: 'left left\n' })
})

test('a cluster that has left removes its signal listeners', async t => {
  const result = await run(`const before = process.listenerCount('exit')
    const own = await createCluster(options)
    own.drainOnSignal()
    console.log(process.listenerCount('SIGTERM'))
    await own.leave()
    console.log(process.listenerCount('SIGTERM'), process.listenerCount('exit') === before)`)
  t.like(result, { code: 0, stdout: '1\n0 true\n' })
})

test('in a worker thread, drainOnSignal warns once that it gets no signals', async t => {
  const { stderr } = await run(`const { Worker } = await import('node:worker_threads')
    const script = \`import('\${import.meta.resolve('tribeline')}')
      .then(({ sharedCluster }) => [1, 2].map(() => sharedCluster().drainOnSignal()))\`
    await once(new Worker(script, { eval: true, execArgv: [] }), 'exit')`)
  t.is(stderr.match(/TRIBELINE_SIGNALS.*worker thread.*cluster\.drain\(\)/g)?.length, 1)
})

test('if the system forbids the list of interfaces, the error names remedies that work', async t => {
  const { stdout } = await run(`const { default: os } = await import('node:os')
    os.networkInterfaces = () => JSON.parse('{')
    ;(await import('node:module')).syncBuiltinESMExports()
    await createCluster({ ...options, receiver: { port: 0 } }).catch(error => console.log(error.code, error.message))
    await (await createCluster(options)).leave()
    console.log('started')`)
  t.regex(stdout, /^LISTEN_FAILED .*AF_NETLINK.*receiver\.address.*\nstarted\n$/)
})

test('a process stays alive while it waits for DNS to list its address', async t => {
  const { stdout } = await run(`const { default: dns } = await import('node:dns/promises')
    let lookups = 0
    dns.lookup = async () => (++lookups < 2 ? [] : [{ address: '127.0.0.1' }])
    ;(await import('node:module')).syncBuiltinESMExports()
    const membership = { service: 'static', dns: 'shop:1', awaitOwnAddress: true }
    await (await createCluster({ ...options, membership })).leave()
    console.log('started')`)
  t.is(stdout, 'started\n')
})

test('drainOnSignal refuses a wrong cleanup or beforeLeave', t => {
  t.throws(() => sharedCluster().drainOnSignal({ beforeLeave: 1 as never }), {
    message: /beforeLeave must be a function/,
  })
  t.throws(() => sharedCluster().drainOnSignal({ cleanup: 1 as never }), { message: /cleanup must be a function/ })
  t.throws(() => sharedCluster().drainOnSignal({ cleanUp() {} } as never), { message: /cleanup/ })
})

const OWN = "process.once('SIGINT', () => process.exit())"
const SIGNAL_EXIT = `(await import('signal-exit')).onExit(() => {})`
for (const [title, before, after, warnings] of [
  ['an earlier listener', OWN, '', 1],
  ['a later listener beside signal-exit', SIGNAL_EXIT, OWN, 1],
  // session-file-store writes its files with signal-exit 3.
  [
    'signal-exit 3 and 4',
    SIGNAL_EXIT,
    "(await import('node:module')).createRequire(import.meta.resolve('session-file-store'))('signal-exit')(() => {})",
    0,
  ],
] as const) {
  test(`there are ${warnings} warnings of ${title}`, async t => {
    const { code, stderr } = await run(
      `${before}; shared.drainOnSignal(); await shared(); ${after}; setImmediate(send, 'SIGINT')`,
    )
    t.deepEqual([code, stderr.match(/TRIBELINE_SIGNALS.*drainOnSignal\(\{ cleanup/g)?.length ?? 0], [0, warnings])
  })
}

test('Ctrl-C ends a drain that waits for a stream, but not within a second of the first', async t => {
  const result = await run(`shared.drainOnSignal({ requestTimeoutMs: 600_000 })
    await shared()
    await serveOnce((_, res) => res.write('open'))
    const startMs = performance.now()
    process.on('exit', () => console.log(performance.now() - startMs >= 1_000))
    setInterval(send, 100, 'SIGINT')`)
  t.like(result, { code: 130, stdout: 'true\n' })
})

for (const [signal, env, isReported] of [
  ['SIGINT', {}, false],
  ['SIGINT', { NODE_ENV: 'production' }, true],
  ['SIGINT', { pm_id: '0' }, true],
  ['SIGTERM', {}, true],
] as const) {
  test(`at ${signal} with ${JSON.stringify(env)}, a lone server reports lost sessions: ${isReported}`, async t => {
    const script = `shared.drainOnSignal({ graceMs: 0, handOverTimeoutMs: 100 }); (await shared()).sessions.create(); send('${signal}')`
    const { code, stderr } = await run(script, env)
    t.deepEqual([code, stderr.includes('TRIBELINE_DATA_LOST')], [0, isReported])
  })
}

test('a start script that mentions nodemon keeps the grace period only in production', async t => {
  const script = `const info = ({ code, graceMs }) => code === 'TRIBELINE_DRAIN_STARTED' && console.log(graceMs)
    for (process.env.NODE_ENV of ['production', 'development']) {
      const cluster = await createCluster({ ...options, logger: { ...console, info } })
      await cluster.drain({ signal: AbortSignal.abort() })
    }`
  t.like(await run(script, { npm_lifecycle_script: 'node app || nodemon app' }), { code: 0, stdout: '5000\n0\n' })
})

test('the subscriptions end with the last cluster, and return with a new one', async t => {
  const script = `const count = () => ['SIGINT', 'SIGTERM', 'newListener'].reduce((sum, name) => sum + process.listenerCount(name), 0)
    const before = count()
    const show = () => console.log(hasSubscribers('http.server.request.start'), count() - before)
    shared.drainOnSignal()
    const join = group => sharedCluster({ ...options, group })()
    for (const cluster of [await shared(), await join('second')]) await cluster.leave().then(show)
    await join('third').then(show)`
  t.like(await run(script, { TRIBELINE_MODE: 'standalone' }), { code: 0, stdout: 'true 3\nfalse 0\ntrue 3\n' })
})

test('a server whose member was drained earlier still cleans up at its signal', async t => {
  const result = await run(`shared.drainOnSignal({ cleanup: () => console.log('clean') })
    await serveOnce((_, res) => res.end())
    await (await shared()).drain({ graceMs: 0 })
    send('SIGTERM')`)
  t.like(result, { code: 0, stdout: 'clean\n' })
})

test('a standalone cluster sets no fake timers, and leaves under them', async t => {
  const script = `import sinon from 'sinon'
    import { clusterSession } from 'tribeline/http'
    const sessions = clusterSession({ cluster: shared })
    let clock = sinon.useFakeTimers({ now: Date.now(), toFake: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] })
    const server = await serveOnce((req, res) => sessions(req, res, () => res.end((req.session.cart = 'tea'))))
    server.close()
    clock.runAll()
    clock.restore()
    const cluster = await shared()
    clock = sinon.useFakeTimers({ now: Date.now() })
    cluster.map('flags').set('dark', true, { ttlMs: 1_000 })
    cluster.leader('jobs')
    clock.runAll()
    await cluster.leave()
    clock.restore()
    console.log(cluster.state)`
  t.like(await run(script, { TRIBELINE_MODE: 'standalone' }), { code: 0, stdout: 'left\n' })
})

for (const [options, expected] of [
  ['beforeLeaveTimeoutMs: 60_000', 'answered\n'],
  ['', ''],
] as const) {
  test(`at a signal, beforeLeave with "${options}" leaves a running call ${expected ? 'its' : 'no'} time`, async t => {
    const { stdout } = await run(`const { channel } = await shared()
      const rpc = channel.rpc('slow', () => delay(3_500).then(() => console.log('answered')))
      const beforeLeave = () => delay(5_900).then(() => void rpc.call(channel.local, null, { timeoutMs: 9_000 }).catch(() => {}))
      shared.drainOnSignal({ graceMs: 0, requestTimeoutMs: 6_000, beforeLeave, ${options} })
      send('SIGTERM')`)
    t.is(stdout, expected)
  })
}
