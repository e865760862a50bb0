import { spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import test, { type ExecutionContext } from 'ava'
import { freePorts } from '../../../examples/demo/free-port.js'
import { createCluster, readSecrets } from '../../../lib/index.js'
import { codeOf } from '../../examples/manual-blocks.js'
import { readAfterExit, runScript } from '../../helpers/run-script.js'
import { WebBrowser } from '../../helpers/web-browser.js'

const secret = 'a secret that all members share'
const ALONE = {
  secret,
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
} as const
const START = `await createCluster(${JSON.stringify(ALONE)})`

function folderOf(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'modes-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return folder
}

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: a script with the options of a server finishes its writes, and exits by itself`, async t => {
    const server = await createCluster({ ...ALONE, name: 'web', sessions: { manager } })
    t.teardown(() => server.leave())
    const { port } = server.channel.local
    const [ann, hits] = [server.sessions.create(), server.counters('hits')]
    await Promise.all([server.users.login(ann, 'ann'), server.map('prices').set('tea', 3)])
    const gone = once(server as never, 'memberDisappeared')
    const options = {
      ...{ secret, name: 'web', sessions: { manager, ackTimeoutMs: 30_000 } },
      membership: { service: 'static', members: [`127.0.0.1:${port}`] },
      receiver: { address: '127.0.0.1', port, announce: `127.0.0.1:${port}` },
    }
    const { stdout } = await runScript(
      `const cluster = await createCluster(${JSON.stringify(options)})
      await cluster.map('prices').ready
      console.log(cluster.map('prices').get('tea'), (await cluster.users.endAll('ann')).outcome)
      cluster.sessions.create({ id: 'pending' })
      cluster.counters('hits').add('ann', 7, { windowMs: 86_400_000 })`,
      { TRIBELINE_MODE: 'client' },
    )
    t.is(stdout, '3 met\n')
    t.like(await gone, [{ isClient: true }, 'left'])
    t.deepEqual([...server.sessions.ids()], ['pending'])
    t.is(hits.get('ann', { windowMs: 86_400_000 }).count, 7)
  })

  test(`${manager}: a standalone process writes its disk before it exits by itself`, async t => {
    const storage = `diskStorage({ path: ${JSON.stringify(folderOf(t))}, syncMs: 60_000 })`
    const setUp = `import { diskStorage } from 'tribeline/disk'\nconst sessions = { manager: '${manager}', storage: ${storage} }`
    t.is(await readAfterExit(setUp), 'tea')
  })
}

for (const [env, expected] of [
  [{ TRIBELINE_MODE: '', JEST_WORKER_ID: '1' }, ['TEST_RUNNER']],
  [{ TRIBELINE_MODE: '', VITEST: 'true' }, ['TEST_RUNNER']],
  [{ TRIBELINE_MODE: 'member', VITEST: 'true' }, []],
  [{ TRIBELINE_MODE: 'standalone', JEST_WORKER_ID: '1' }, []],
  [{ TRIBELINE_MODE: 'standalone', NODE_ENV: 'production' }, ['STANDALONE']],
] as const) {
  test(`two clusters with ${JSON.stringify(env)} warn: ${expected}`, async t => {
    const { stderr } = await runScript(`for (const _ of [1, 2]) await (${START}).leave()`, env)
    t.deepEqual(stderr.match(/(?<=\[TRIBELINE_)\w+/g) ?? [], [...expected])
  })
}

test('a script finds a moved server, and exits although a program on another of the next ports never responds', async t => {
  const port = await freePorts(3)
  const program = createServer(socket => socket.on('error', () => {}).resume()).listen(port + 1, '127.0.0.1')
  t.teardown(() => program.close())
  const membership = { service: 'static', members: [`127.0.0.1:${port}`] } as const
  const receiver = { address: '127.0.0.1', port: port + 2 }
  const server = await createCluster({ ...ALONE, name: 'web', membership, receiver })
  t.teardown(() => server.leave())
  const reached = once(program, 'connection')
  // The timeout is longer than `runScript` waits.
  const options = { ...ALONE, membership, sender: { timeout: 120_000 } }
  const script = `console.log((await createCluster(${JSON.stringify(options)})).members[0]?.name)`
  t.deepEqual(await runScript(script, { TRIBELINE_MODE: 'client' }), { stdout: 'web\n', stderr: '' })
  await reached
})

test('a wrong mode, a missing secret and a missing multicast interface each name the remedy', async t => {
  await t.throwsAsync(runScript(START, { TRIBELINE_MODE: 'test' }), { message: /TRIBELINE_MODE\) must be one of/ })
  for (const missing of [undefined, '']) {
    t.throws(() => readSecrets(missing), { message: /openssl rand/ })
    await t.throwsAsync(createCluster({ ...ALONE, secret: missing }), { message: /CLUSTER_SECRET.*openssl rand/ })
  }
  await t.throwsAsync(createCluster({ ...ALONE, membership: { bind: '127.9.9.9' } }), {
    message: /membership\.service/,
  })
})

test("an HTTP server that wants the member's port gets a warning with the option to change", async t => {
  const run = runScript(
    `import express from 'express'
    const cluster = ${START}
    express().listen(cluster.channel.local.port, '127.0.0.1', error => { throw error })`,
    {},
  )
  await t.throwsAsync(run, { message: /TRIBELINE_PORT.*receiver\.port/ })
})

test('an HTTP server that listens before its member has started gets that warning too', async t => {
  const run = runScript(
    `import { createServer } from 'node:http'
    import { sharedCluster } from 'tribeline'
    sharedCluster(() => new Promise(() => {}))()
    for (const _ of [1, 2]) createServer(() => {}).listen(4099, '127.0.0.1')`,
    {},
  )
  await t.throwsAsync(run, { message: /TRIBELINE_PORT.*receiver\.port/ })
})

for (const [env, listens, signal, code] of [
  [{ TRIBELINE_MODE: 'client' }, false, 'SIGTERM', 143],
  [{ TRIBELINE_MODE: 'standalone' }, false, 'SIGINT', 130],
  [{ TRIBELINE_MODE: 'standalone', VITEST: 'true' }, true, 'SIGTERM', 143],
  [{ TRIBELINE_MODE: 'standalone' }, true, 'SIGINT', 0],
  [{ TRIBELINE_MODE: 'member' }, false, 'SIGINT', 0],
] as const) {
  test(`with ${JSON.stringify(env)}, a ${listens ? 'server' : 'script'} exits with ${code} at ${signal}`, async t => {
    const run = runScript(
      `import { createServer } from 'node:http'
      import { sharedCluster } from 'tribeline'
      const cluster = sharedCluster(${JSON.stringify(ALONE)})
      cluster.drainOnSignal()
      await cluster()
      if (${listens}) await new Promise(resolve => createServer().listen(0, '127.0.0.1', resolve))
      setInterval(() => {}, 1_000)
      process.kill(process.pid, '${signal}')`,
      env,
    )
    t.is(
      await run.then(
        () => 0,
        error => error.code,
      ),
      code,
    )
  })
}

const NODEMON = resolve('node_modules/.bin/nodemon')
for (const [watcher, ...flags] of [['--watch'], [NODEMON], [NODEMON, '--signal', 'SIGTERM']]) {
  test(`the recipe for watch mode keeps the session, without a grace period: ${watcher?.slice(-7)} ${flags}`, async t => {
    const cwd = folderOf(t)
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(resolve('.'), join(cwd, 'node_modules/tribeline'))
    symlinkSync(resolve('node_modules/express'), join(cwd, 'node_modules/express'))
    const code = codeOf('watch-mode')
    const logger = 'logger: { info: ({ code, graceMs }) => console.log(code, graceMs), warn() {}, error() {} }'
    const program = `${code.replace('group:', `${logger}, group:`)}
      import express from 'express'
      import session from 'tribeline/express-session'
      const app = express().use(session({ cluster }), (req, res) => res.json((req.session.n = (req.session.n ?? 0) + 1)))
      const server = app.listen(0, '127.0.0.1', () => console.log('port', server.address().port))`
    writeFileSync(join(cwd, 'server.mjs'), program)
    const env = {
      ...process.env,
      TRIBELINE_MODE: 'standalone',
      CLUSTER_SECRET: secret,
      SESSION_DIR: '.sessions',
      _: watcher,
    }
    const child = spawn(process.execPath, [watcher!, ...flags, 'server.mjs'], { cwd, env, detached: true })
    t.teardown(async () => {
      process.kill(-child.pid!, 'SIGKILL')
      await once(child, 'close')
    })
    const browser = new WebBrowser(Date.now)
    let visits = 0
    for await (const [line] of on(createInterface({ input: child.stdout }), 'line')) {
      t.notRegex(line, /DRAIN_STARTED \D*[1-9]/)
      const port = /port (\d+)/.exec(line)?.[1]
      if (port === undefined) continue
      t.is((await browser.get(Number(port), 'http://127.0.0.1/')).text, String(++visits))
      if (visits === 3) break
      appendFileSync(join(cwd, 'server.mjs'), '\n')
    }
  })
}
