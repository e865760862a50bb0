import { fork } from 'node:child_process'
import { randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { build } from 'esbuild'
import { type ClusterOptions, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { diskStorage } from '../../../lib/storage/disk/index.js'

const PROGRAM = fileURLToPath(new URL('../../helpers/persist-server.js', import.meta.url))

function folder(t: ExecutionContext): string {
  const made = mkdtempSync(path.join(tmpdir(), 'tribeline-'))
  t.teardown(() => rmSync(made, { recursive: true, force: true }))
  return made
}

const standalone = (options: ClusterOptions) => createCluster({ mode: 'standalone', ...options })

test('persist: logins and logouts survive a request that crashes every process, and a stop of all', async t => {
  const options = { group: randomUUID(), port: randomInt(20_000, 30_000), persist: folder(t), secret: randomUUID() }
  const warnings: unknown[] = []
  const start = async () => {
    const child = fork(PROGRAM, [JSON.stringify(options)], { stdio: ['ignore', 'ignore', 'ignore', 'ipc'] })
    t.teardown(() => void child.kill('SIGKILL'))
    const [port] = await once(child, 'message')
    child.on('message', text => warnings.push(text))
    const get = (url: string, cookie = '') => fetch(`http://127.0.0.1:${port}${url}`, { headers: { cookie } })
    await get('/ready')
    return { child, get, exited: once(child, 'exit') }
  }
  let servers = await Promise.all([start(), start(), start()])
  const expected = new Map<string, string>()
  for (const isCrash of [true, false]) {
    for (const { get } of servers) {
      const logIn = async () =>
        (await get('/login')).headers
          .getSetCookie()
          .find(one => one.startsWith('connect.sid='))!
          .split(';')[0]!
      const [staying, leaving] = [await logIn(), await logIn()]
      await get('/logout', leaving)
      expected.set(staying, 'ann').set(leaving, 'nobody')
    }
    for (const { get, child } of servers) await (isCrash ? t.throwsAsync(get('/bug')) : child.kill('SIGINT'))
    await Promise.all(servers.map(({ exited }) => exited))
    servers = await Promise.all([start(), start(), start()])
    for (const { get } of servers)
      for (const [cookie, user] of expected) t.is(await (await get('/', cookie)).text(), user)
  }
  t.deepEqual(warnings, [])
})

test('persist and diskStorage open the folders of each other', async t => {
  for (const first of [0, 1]) {
    const persist = folder(t)
    const ids: string[] = []
    for (let step = first; step < first + 3; step++) {
      await using cluster = await standalone(
        step % 2 ? { persist } : { sessions: { storage: diskStorage({ path: persist }) } },
      )
      for (const id of ids) t.is(cluster.sessions.find(id)?.get('user'), 'ann')
      ids.push(cluster.sessions.create({ attributes: [['user', 'ann']] }).id)
    }
  }
})

test("persist refuses another group's folder, and a standalone server one that stays locked", async t => {
  const persist = folder(t)
  const holder = await standalone({ persist, group: 'shop', sessions: { ack: 'stored' } })
  const { id } = holder.sessions.create({ attributes: [['user', 'ann']] })
  await t.throwsAsync(standalone({ persist, group: 'blog' }), {
    code: 'INVALID_OPTION',
    message: /belongs to the group shop/,
  })
  await t.throwsAsync(standalone({ persist, group: 'shop' }), { code: 'INVALID_STATE', message: /locked.*own folder/ })
  const [next] = await Promise.all([standalone({ persist, group: 'shop' }), holder.leave()])
  t.is(next.sessions.find(id)?.get('user'), 'ann')
  await next.leave()
})

test('persist refuses options that it cannot honour, and names the remedy', async t => {
  const persist = folder(t)
  const table: [SessionsOptions, RegExp][] = [
    [{ manager: 'backup' }, /'backup': give each member its own folder/],
    [{ ack: 'stored' }, /'stored': give each member its own folder/],
    [{ storage: diskStorage({ path: persist }) }, /remove one of the two/],
    [{ home: { open() {} } as never }, /left out with sessions.home/],
  ]
  for (const [sessions, message] of table) await t.throwsAsync(createCluster({ persist, sessions }), { message })
  await t.throwsAsync(createCluster({ persist: true as never }), { message: /the name of a folder/ })
  t.deepEqual(readdirSync(persist), [])
})

test('persist does nothing for a client, or if it is undefined or empty', async t => {
  const persist = folder(t)
  const client = {
    mode: 'client',
    membership: { service: 'static', members: [] },
    receiver: { address: '127.0.0.1', port: 0 },
  } as const
  for (const options of [{ persist: undefined }, { persist: '' }, { persist, ...client }]) {
    await using cluster = await standalone(options)
    t.is(cluster.stats().disk, undefined)
  }
  t.deepEqual(readdirSync(persist), [])
})

test('persist names classic-level if it is missing, and bundlers do not look for it', async t => {
  const outfile = path.join(folder(t), 'app.cjs')
  const contents = `require('./dist/lib/index.js').createCluster({ mode: 'standalone', persist: __dirname })
    .catch(error => process.send(error.message))`
  await build({ stdin: { contents, resolveDir: '.' }, bundle: true, platform: 'node', outfile })
  const [message] = await once(fork(outfile, { env: {} }), 'message')
  t.regex(message, /npm install classic-level/)
})
