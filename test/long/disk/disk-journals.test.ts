import { execFile, spawnSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import test from 'ava'
import { temporaryFolder } from '../../helpers/temporary-folder.js'
import { buildOld } from '../../rolling/old-build.js'
import { LAST_RELEASE } from '../../rolling/releases.js'
import { printed } from './programs.js'

const run = promisify(execFile)
const FULL_FOLDER = fileURLToPath(new URL('../../helpers/full-folder.js', import.meta.url))
const TODAY = 'tribeline'
/** The last release without journals. */
const BEFORE_JOURNALS = 'a649805f'
const OWN_MOUNTS = ['--map-root-user', '--mount']

let built: Promise<string> | undefined
const oldBuild = (): Promise<string> => (built ??= buildOld(BEFORE_JOURNALS))

/** The beginning of a program with a standalone server. Each user has a session whose id is made from the name. */
function serverOn(persist: string): string {
  return `
    const cluster = await createCluster({ mode: 'standalone', persist: ${JSON.stringify(persist)} })
    const find = user => cluster.sessions.find(user.repeat(11))
    const logIn = user => cluster.sessions.commit(cluster.sessions.create({ id: user.repeat(11) }).set('user', user))
    console.log(['ann', 'bob', 'eve', 'joe', 'kim'].filter(find).join())
  `
}

test('persist: a crash, a rollback, a logout and a new upgrade bring no session back', async t => {
  const old = pathToFileURL(path.join(await oldBuild(), 'lib/index.js')).href
  const server = serverOn(temporaryFolder())
  const step = (library: string, code: string) => printed(library, server + code)
  await step(old, `await logIn('ann'); await logIn('bob'); await cluster.leave()`)
  t.is(await step(TODAY, `await logIn('eve'); await cluster.leave()`), 'ann,bob')
  t.is(await step(old, `await cluster.leave()`), 'ann,bob,eve')
  const lastChanges = `cluster.sessions.commit(find('ann').set('n', 1)); find('bob').invalidate(); logIn('joe'); crash()`
  await step(TODAY, lastChanges)
  t.is(await step(old, `await find('ann').invalidate(); await logIn('kim'); await cluster.leave()`), 'ann,bob,eve')
  t.is(await step(TODAY, 'crash()'), 'eve,kim')
  t.is(await step(TODAY, 'crash()'), 'eve,kim')
})

test('persist: codes and blocks survive a kill in the same turn, and are set aside after a rollback', async t => {
  const old = pathToFileURL(path.join(await oldBuild(), 'lib/index.js')).href
  const persist = temporaryFolder()
  const server = `process.umask(0); process.on('warning', ({ message }) => console.log(message))
    const cluster = await createCluster({ mode: 'standalone', persist: ${JSON.stringify(persist)} })`
  const opened = `${server}
    const [codes, hits] = [cluster.map('codes', { persist: true }), cluster.counters('hits')]
    const block = { windowMs: 60_000, window: 'first-hit' }
    await Promise.all([codes.ready, hits.ready])
    console.log([...codes.keys()].sort().join(), hits.get('eve', block).count);`
  await printed(
    TODAY,
    `${opened} codes.set('a', 1); await codes.setAcked('b', 2); await hits.set('eve', 9, block); crash()`,
  )
  const folder = path.join(persist, 'tribeline-tables', 'map=codes')
  const modes = ['..', '', ...readdirSync(folder)].map(name => statSync(path.join(folder, name)).mode & 0o777)
  t.deepEqual(modes, [0o700, 0o700, 0o600, 0o600])
  t.is(await printed(TODAY, `${opened} await codes.deleteAcked('a'); crash()`), 'a,b 9')
  t.is(await printed(TODAY, `${opened} await cluster.leave()`), 'b 9')
  await printed(old, `${server}; await cluster.leave()`)
  t.regex(
    await printed(TODAY, `${opened} await cluster.leave()`),
    /keys of counters:hits, map:codes are set aside.*\n 0$/,
  )
})

test('persist: a write or delete that the disk refuses is not reported as met, and is stored when there is room', async t => {
  const server = `const { execFileSync } = await import('node:child_process')
    const limit = bytes => execFileSync('prlimit', ['--pid', String(process.pid), '--fsize=' + bytes + ':'])
    const cluster = await createCluster({ mode: 'standalone', persist: ${JSON.stringify(temporaryFolder())} })
    const codes = cluster.map('codes', { persist: true })
    await codes.ready;`
  const changes = `await codes.setAcked('old', 1); limit(0)
    console.log((await codes.setAcked('new', 2)).outcome, (await codes.deleteAcked('old')).outcome)
    limit('unlimited'); await cluster.leave()`
  t.is(await printed(TODAY, server + changes), 'unknown unknown')
  t.is(await printed(TODAY, `${server} console.log([...codes.keys()].join()); crash()`), 'new')
})

test('persist: a login and a logout survive a kill in the same turn, in files that only the user can read', async t => {
  const persist = temporaryFolder()
  const server = `process.umask(0); ${serverOn(persist)}`
  await printed(TODAY, `${server} logIn('ann'); logIn('bob'); crash()`)
  const journals = path.join(persist, 'tribeline-journals')
  const modes = ['', ...readdirSync(journals)].map(name => statSync(path.join(journals, name)).mode & 0o777)
  t.deepEqual(modes, [0o700, 0o600, 0o600])
  t.is(await printed(TODAY, `${server} find('ann').invalidate(); crash()`), 'ann,bob')
  t.is(await printed(TODAY, `${server} await cluster.leave()`), 'bob')
  t.deepEqual(readdirSync(journals), ['image', 'reserve'])
  t.is(statSync(path.join(journals, 'image')).mode & 0o777, 0o600)
})

test('persist: an image of the other release brings no session back, and is removed', async t => {
  const old = pathToFileURL(path.join(await buildOld(LAST_RELEASE.commit), 'lib/index.js')).href
  const persist = temporaryFolder()
  const step = (library: string, code: string) => printed(library, serverOn(persist) + code)
  const hasImage = (): boolean => readdirSync(path.join(persist, 'tribeline-journals')).includes('image')
  await step(TODAY, `await logIn('ann'); await logIn('bob'); await cluster.leave()`)
  t.is(await step(old, `await find('ann').invalidate(); await logIn('eve'); await cluster.leave()`), 'ann,bob')
  t.true(hasImage())
  t.is(await step(TODAY, 'crash()'), 'bob,eve')
  t.false(hasImage())
})

test('persist: a logout that cannot be stored gets 503 and takes effect in memory, and logins go on', async t => {
  const { stdout } = await run(process.execPath, [FULL_FOLDER, 'limit', temporaryFolder()])
  const { full, outcomes, revoked } = JSON.parse(stdout)
  const expected = ['ann', 503, 'ann', 'nobody']
  t.deepEqual({ full, outcomes }, { full: [expected, expected], outcomes: ['SESSION_UNAVAILABLE'] })
  t.is(revoked, 'SESSION_UNAVAILABLE', 'although this member knows no session of that user')
})

// A volume can only be mounted where the system allows namespaces.
if (spawnSync('unshare', [...OWN_MOUNTS, 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0) {
  test('persist: on a full volume, the reserve stores logouts and lets the next start read the folder', async t => {
    const script = 'mount -t tmpfs -o size=32m tmpfs "$3" && exec "$0" "$1" "$2" "$3"'
    const command = ['sh', '-c', script, process.execPath, FULL_FOLDER, 'volume', temporaryFolder()]
    const { stdout } = await run('unshare', [...OWN_MOUNTS, ...command])
    const [full, restarted] = [
      ['ann', 'bye', 'ann', 'nobody'],
      ['ann', 'nobody'],
    ]
    t.deepEqual(JSON.parse(stdout), {
      full: [full, full],
      outcomes: ['confirmed'],
      revoked: 'confirmed',
      restarted: [restarted, restarted],
      undone: 0,
    })
  })
}

for (const [end, isKept] of [
  ['await before.drain({ graceMs: 0 })', true],
  ['crash()', false],
] as const) {
  const title = isKept ? 'has left gracefully is no other server' : 'may still run is another server'
  test(`persist: over a weekend, a predecessor without storage that ${title}`, async t => {
    const common = `
      const at = members => ({
        secret: 'a secret that is long enough for the group',
        receiver: { address: '127.0.0.1', port: 0 },
        membership: { service: 'static', members },
        sessions: { maxInactiveInterval: 0 },
      })
      const persist = ${JSON.stringify(temporaryFolder())}`
    const id = await printed(
      TODAY,
      `${common}
      const before = await createCluster(at([]))
      const cluster = await createCluster({ ...at(['127.0.0.1:' + before.channel.local.port]), persist })
      const session = cluster.sessions.create().set('user', 'ann')
      await cluster.sessions.commit(session, { ack: 'stored', ackTimeoutMs: 500 })
      console.log(session.id)
      ${end}
      await cluster.leave()`,
    )
    const found = await printed(
      TODAY,
      `${common}
      const { now } = Date
      Date.now = () => now() + 62 * 3_600_000
      const cluster = await createCluster({ ...at([]), persist })
      console.log(cluster.sessions.find('${id}') !== undefined)
      await cluster.leave()`,
    )
    t.is(found, String(isKept))
  })
}
