import { execFile } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs'
import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import { build } from 'esbuild'
import session from '../../../lib/http/express-session.js'
import { type ClusterOptions, createCluster } from '../../../lib/index.js'
import { runScript } from '../../helpers/run-script.js'
import { temporaryFolder } from '../../helpers/temporary-folder.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const ALONE = {
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  replication: { joinTimeoutMs: 0 },
} as const

const standalone = (options: ClusterOptions) => createCluster({ mode: 'standalone', ...options })

/**
 * Starts and stops a cluster for each piece of options, in one process with an empty working directory. Returns each one's warnings
 * with this code. `use` runs in between.
 */
async function warningsOf(code: string, NODE_ENV: string, options: readonly string[], use = ''): Promise<string[]> {
  const script = `import { diskStorage } from 'tribeline/disk'
    process.chdir(${JSON.stringify(temporaryFolder())})
    const all = []
    process.on('warning', ({ code, message }) => code === '${code}' && all.at(-1).push(message))
    for (const options of [${options.map(one => `{ ${one} }`)}]) {
      all.push([])
      const cluster = await createCluster({ ...${JSON.stringify(ALONE)}, ...options })
      ${use}
      await cluster.leave()
      await new Promise(setImmediate)
    }
    console.log(JSON.stringify(all.map(messages => messages.join('\\n'))))`
  return JSON.parse((await runScript(script, { NODE_ENV })).stdout)
}

test('persist as an object uses the same folder as a string, and passes its options to the disk', async t => {
  const folder = temporaryFolder()
  const first = await standalone({ persist: folder })
  const { id } = first.sessions.create({ attributes: [['user', 'ann']] })
  await first.leave()
  await using second = await standalone({ persist: { path: folder, syncMs: 60_000 } })
  t.is(second.sessions.find(id)?.get('user'), 'ann')

  const script = `const cluster = await createCluster({ mode: 'standalone', persist: { path: process.env.FOLDER, maxBytes: 1 } })
    cluster.sessions.create({ attributes: [['user', 'ann']] })
    const alive = setInterval(() => {}, 1_000)
    await new Promise(resolve => process.once('warning', resolve))
    clearInterval(alive)`
  t.regex((await runScript(script, { FOLDER: temporaryFolder() })).stderr, /It has more than maxBytes/)
})

test('persist does nothing with an empty or undefined path, even beside options that exclude a folder', async t => {
  for (const path of ['', undefined]) {
    await using cluster = await standalone({ persist: { path, syncMs: 10 }, sessions: { manager: 'backup' } })
    t.is(cluster.stats().disk, undefined)
  }
})

test('persist refuses passivation and wrong options by their full names, even without a path', async t => {
  const folder = temporaryFolder()
  const passivation = /only the process with the folder's lock could passivate.*sessions\.storage/
  for (const [name, value, message] of [
    ['passivateAfterMs', 1_000, passivation],
    ['memoryMaxBytes', 1_000, passivation],
    ['passivationRatio', 0.5, passivation],
    ['syncMs', 1, /from 10 to 60000/],
    ['awaitMembersMs', -1, /from 0 to 3600000/],
    ['startupClearAfterMs', 1, /from 60000/],
    ['removeAfterMs', 1, /from 3600000/],
    ['maxBytes', '1', /whole number/],
    ['path', 1, /the name of a folder/],
    ['folder', 'sessions', /known names \(path, /],
  ] as const) {
    for (const path of [folder, undefined]) {
      const { option } = await t.throwsAsync<never>(standalone({ persist: { path, [name]: value } }), { message })
      t.is<string, string>(option, `persist.${name}`)
    }
  }
  for (const persist of [null, [folder], pathToFileURL(folder), Promise.resolve(folder)] as never[])
    await t.throwsAsync(standalone({ persist }), { message: /persist must be the name of a folder/ })
  await t.throwsAsync(standalone({ persist: { path: folder }, sessions: { manager: 'backup' } }), {
    message: /'backup': give each member its own folder/,
  })
  t.deepEqual(readdirSync(folder), [])
})

test('in production, persist warns if it names an unexpanded folder', async t => {
  const [unexpanded, none] = [/no shell has expanded/, /^$/]
  const table: [string, RegExp][] = [
    ["persist: '~/sessions'", /no shell has expanded, so the sessions are in \/.+\/~\/sessions,/],
    ["persist: { path: '$HOME/sessions' }", unexpanded],
    ["persist: 'state/$(APP)'", unexpanded],
    ["persist: process.cwd() + '/~ann/sessions'", unexpanded],
    ['persist: false', none],
    ["persist: 'PROGRA~1/c$/sessions'", none],
    ["persist: '', mode: 'client'", none],
    ["persist: '~/sessions', mode: 'client'", none],
    ["persist: '', sessions: { storage: diskStorage({ path: 'own' }) }", none],
  ]
  const options = table.map(([one]) => one)
  const warnings = await warningsOf('TRIBELINE_DISK', 'production', options)
  for (const [index, [one, expected]] of table.entries()) t.regex(warnings[index]!, expected, one)
  t.deepEqual(await warningsOf('TRIBELINE_DISK', 'development', ['persist: undefined', "persist: '~/a'"]), ['', ''])
})

test('the warning of lost sessions recommends only a disk option that is possible and not yet set', async t => {
  const broken = temporaryFolder()
  mkdirSync(path.join(broken, 'tribeline-folder'))
  const options = [
    'persist: false',
    "persist: false, sessions: { manager: 'backup' }",
    `persist: ${JSON.stringify(broken)}`,
  ]
  const use = "cluster.sessions.create({ attributes: [['user', 'ann']] }); await cluster.drain({ graceMs: 0 })"
  const [inMemory, partitioned, failing] = await warningsOf('TRIBELINE_DATA_LOST', 'production', options, use)
  t.regex(inMemory!, /store them on disk \(option persist\)/)
  t.regex(partitioned!, /store them on disk \(option sessions\.storage\)/)
  t.regex(failing!, /another member is ready, or fix its disk: .*EISDIR/)
})

/** Why loading this id fails. */
async function failureAt(hosts: PersistHosts, name: string, id: string): Promise<string | undefined> {
  const loaded = hosts.sim.node(name).sessions.load?.(id)
  return await hosts.done(loaded?.then(String, ({ code, message }) => `${code}: ${message}`))
}

/** The error that the middleware passes to a WebSocket server, which has no response for a 503. */
async function handshakeFailureAt(hosts: PersistHosts, name: string, id: string): Promise<string> {
  const secret = 'a secret that is long enough for the middleware'
  const signature = createHmac('sha256', secret).update(id).digest('base64').replace(/=+$/, '')
  const headers = { upgrade: 'websocket', cookie: `connect.sid=${encodeURIComponent(`s:${id}.${signature}`)}` }
  const req = Object.assign(new IncomingMessage(new Socket()), { method: 'GET', url: '/', headers })
  const middleware = session({ cluster: hosts.sim.node(name), secret, saveUninitialized: false })
  return String(await hosts.done(new Promise(next => middleware(req as never, {} as never, next))))
}

test("an unknown id fails with an error that names another host's missing disk, until that is back", async t => {
  const hosts = new PersistHosts(1)
  await hosts.sim.started('a1', 'b1')
  const id = await hosts.logIn('a1')
  await hosts.sim.run(5_000)
  const { name } = hosts.sim.node('b1')
  await hosts.crashAll()
  await hosts.sim.started('a1')
  t.regex(String(await failureAt(hosts, 'a1', 'unknown')), RegExp(`^SESSION_UNAVAILABLE: .*missing disk of ${name}\\.`))
  t.is(await failureAt(hosts, 'a1', id), undefined)
  t.regex(await handshakeFailureAt(hosts, 'a1', 'u'.repeat(32)), /missing disk of/)

  await hosts.sim.started('c1')
  t.regex(String(await failureAt(hosts, 'c1', 'unknown')), /a disk that another member awaits/)
  await hosts.done(hosts.sim.node('c1').leave())
  t.notRegex(String(await failureAt(hosts, 'c1', 'unknown')), /disk/, 'a stop is the cause')

  await hosts.sim.started('b1')
  await hosts.sim.run(5_000)
  t.is(await failureAt(hosts, 'a1', 'unknown'), undefined)
})

test("an unknown id fails with an error that names the member's own disk, while that is locked", async t => {
  const hosts = new PersistHosts(1)
  hosts.folder().holder = 'stranger'
  await hosts.sim.started('a1')
  t.regex(String(await failureAt(hosts, 'a1', 'unknown')), /^SESSION_UNAVAILABLE: .*own disk, whose folder is locked/)
})

test('without native addons, persist names the flag that allows them', async t => {
  const code = `require('tribeline').createCluster({ mode: 'standalone', persist: process.argv[1] })
    .catch(({ code, message }) => console.log(code, message))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--no-addons', '--eval', code, temporaryFolder()])
  t.regex(stdout, /^MISSING_PACKAGE .*--allow-addons/)
})

test('a bundle without classic-level says how to include it, and works once it is installed there', async t => {
  const contents = `import { createCluster } from 'tribeline'
    createCluster({ mode: 'standalone', persist: 'sessions' }).then(
      ({ sessions }) => console.log(sessions.size, sessions.create({ attributes: [['user', 'ann']] }).isValid),
      ({ code, message }) => console.log(code, message),
    )`
  const banner =
    "import { createRequire as makeRequire } from 'node:module'; const require = makeRequire(import.meta.url)"
  for (const [format, name, js] of [
    ['cjs', 'app.cjs', ''],
    ['esm', 'app.mjs', banner],
  ] as const) {
    const cwd = temporaryFolder()
    const outfile = path.join(cwd, name)
    await build({
      stdin: { contents, resolveDir: '.' },
      bundle: true,
      logLevel: 'error',
      platform: 'node',
      format,
      banner: { js },
      outfile,
    })
    const run = async () => (await promisify(execFile)(process.execPath, [outfile], { cwd, env: {} })).stdout
    t.regex(await run(), /^MISSING_PACKAGE .*folder in which the bundle is deployed.*Next\.js.*import 'classic-level'/)
    mkdirSync(path.join(cwd, 'node_modules'))
    symlinkSync(path.resolve('node_modules/classic-level'), path.join(cwd, 'node_modules/classic-level'))
    t.deepEqual([await run(), await run()], ['0 true\n', '1 true\n'])
  }
})
