import { execFileSync } from 'node:child_process'
import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { temporaryFolder } from '../../helpers/temporary-folder.js'
import { printed } from './programs.js'

const NOBODY = 65_534

/** Runs a program with `start`, which returns a member with the map `flags`. `warnings` has those about the disk. */
function run(code: string, { days = 0, user = 0 } = {}): Promise<string> {
  return printed(
    'tribeline',
    `const { now } = Date
    Date.now = () => now() + ${days} * 86_400_000
    const warnings = []
    process.on('warning', ({ code, message }) => code === 'TRIBELINE_DISK' && warnings.push(message))
    async function start(persist, peer) {
      const cluster = await createCluster({
        persist,
        secret: 'a secret that is long enough for the group',
        receiver: { address: '127.0.0.1', port: 0 },
        membership: { service: 'static', members: peer ? ['127.0.0.1:' + peer.channel.local.port] : [] },
      })
      const flags = cluster.map('flags', { persist: true })
      await flags.ready
      return Object.assign(cluster, { flags, keys: () => [...flags.keys()].sort().join() })
    }
    if (${user}) {
      // This loads all code, which the other user may be unable to read.
      await (await start(${JSON.stringify(temporaryFolder())})).leave()
      process.setgid(${user})
      process.setuid(${user})
    }
    ${code}`,
  )
}

const REPLACEMENTS = {
  'a copy behind a link': 'rm -r first && ln -s copy first',
  'a copy, by changing a link': 'ln -sfn copy shop',
  'an empty folder, by changing a link': 'mkdir empty && ln -sfn empty shop',
}
for (const [what, command] of Object.entries(REPLACEMENTS)) {
  test(`persist: a folder that is replaced with ${what} is reported, and gets all changes`, async t => {
    const parent = temporaryFolder()
    const shop = JSON.stringify(path.join(parent, 'shop'))
    const report = await run(`
      const { execSync } = await import('node:child_process')
      const [{ existsSync }, { setTimeout }] = [await import('node:fs'), await import('node:timers/promises')]
      const shell = command => execSync(command, { cwd: ${JSON.stringify(parent)} })
      shell('mkdir first && ln -s first shop')
      const cluster = await start(${shop})
      const { sessions, flags } = cluster
      const logIn = id => sessions.commit(sessions.create({ id }).set('user', id), { ack: 'stored', ackTimeoutMs: 60_000 })
      await Promise.all([logIn('ann'), flags.setAcked('a', 1)])
      shell('cp -a first copy')
      await Promise.all([sessions.find('ann').invalidate(), flags.deleteAcked('a'), flags.setAcked('b', 1), logIn('bob')])
      shell('${command}')
      // A new database is begun within a second.
      if (${what.includes('empty')}) while (!existsSync(${shop} + '/tribeline-journals/reserve')) await setTimeout(20)
      await flags.setAcked('c', 1)
      await cluster.leave()
      console.log(warnings.some(text => text.startsWith(${shop} + ': Its files were replaced')))`)
    t.is(report, 'true')
    t.is(
      await run(
        `const cluster = await start(${shop}); console.log(cluster.keys(), ...cluster.sessions.ids()); crash()`,
      ),
      'b,c bob',
    )
  })
}

test("persist: sessions and maps that are set aside stay private, and the manual's steps restore them", async t => {
  const [folder, other] = [temporaryFolder(), temporaryFolder()]
  const start = `process.umask(0)
    const a = await start({ path: ${JSON.stringify(folder)}, awaitMembersMs: 0 })`
  await run(`${start}
    await start(${JSON.stringify(other)}, a)
    await a.flags.setAcked('friday', 1)
    const session = a.sessions.create({ id: 'ann', maxInactiveInterval: 0 })
    await a.sessions.commit(session.set('user', 'ann'), { ack: 'stored', ackTimeoutMs: 60_000 })
    crash()`)
  const monday = await run(
    `${start}
    await a.flags.setAcked('monday', 1)
    console.log(a.keys(), a.sessions.size, warnings.join())
    await a.leave()`,
    { days: 3 },
  )
  t.regex(monday, /^monday 0 /)
  for (const name of ['tribeline-old-sessions', 'tribeline-old-tables/map=flags'])
    t.is(statSync(path.join(folder, name)).mode & 0o077, 0)
  const old = path.join(folder, 'tribeline-old-tables')
  for (const name of ['', ...readdirSync(old, { recursive: true })])
    t.is(statSync(path.join(old, `${name}`)).mode & 0o077, 0)
  for (const [, heading, page] of monday.matchAll(/see "(.*?)" in (\S+\.md)/g)) {
    const steps = /```sh\n(.*?)```/s.exec(readFileSync(page!, 'utf8').split(`# ${heading}\n`)[1]!)![1]!
    execFileSync('sh', ['-ec', steps.replace('/var/lib/shop/sessions', folder)])
  }
  t.is(await run(`${start}; console.log(a.keys(), ...a.sessions.ids()); crash()`, { days: 3 }), 'friday ann')
})

test('persist: a process of this host that cannot read its folder does not make that of the server too old', async t => {
  const shop = JSON.stringify(temporaryFolder())
  const unreadable = temporaryFolder()
  mkdirSync(path.join(unreadable, 'tribeline-folder'))
  await run(`const server = await start(${shop})
    const script = await start(${JSON.stringify(unreadable)}, server)
    await script.flags.setAcked('script', 1)
    await script.leave()
    await server.leave()`)
  t.is(await run(`console.log((await start(${shop})).keys()); crash()`, { days: 3 }), 'script')
})

test('persist: leave resolves although the last sync ends after the sockets are closed', async t => {
  const program = `const { default: fs } = await import('node:fs')
    const cluster = await start(${JSON.stringify(temporaryFolder())})
    const { fsync } = fs
    fs.fsync = (fd, done) => fsync(fd, error => setTimeout(done, 300, error))
    await cluster.flags.setAcked('sale', true)
    await cluster.leave()
    console.log(cluster.state)`
  t.is(await run(program), 'left')
})

// Only root can run a process as another user.
if (process.geteuid?.() === 0) {
  test("persist: root keeps its files if it lacks the capability to open another user's", t => {
    const folder = temporaryFolder()
    chownSync(folder, NOBODY, 0)
    chmodSync(folder, 0o775)
    const program = `import { createCluster } from 'tribeline'
      const cluster = await createCluster({ mode: 'standalone', persist: ${JSON.stringify(folder)} })
      const starts = cluster.map('starts', { persist: true })
      await starts.ready
      console.log(cluster.sessions.size + ' ' + starts.size)
      starts.set(cluster.sessions.create({ attributes: [['user', 'ann']] }).id, 1)
      await cluster.leave()`
    const confined = ['--bounding-set=-all,+chown', '--inh-caps=-all', process.execPath, '--input-type=module', '-e']
    const start = (): string => execFileSync('setpriv', [...confined, program], { encoding: 'utf8' }).trim()
    t.deepEqual([start(), start(), start()], ['0 0', '1 1', '2 2'])
  })

  for (const users of [
    [NOBODY, 0, NOBODY],
    [0, NOBODY, 0],
  ]) {
    test(`persist: processes of the users ${users} each find all that the others have stored`, async t => {
      const folder = temporaryFolder()
      chownSync(folder, NOBODY, NOBODY)
      const found = []
      for (const [n, user] of users.entries()) {
        const program = `process.umask(0o077)
          const cluster = await start(${JSON.stringify(folder)})
          cluster.sessions.create({ attributes: [['n', ${n}]] })
          await cluster.flags.setAcked('${n}', 1)
          console.log(cluster.keys(), cluster.sessions.size, ...warnings)
          crash()`
        found.push(await run(program, { user }))
      }
      t.deepEqual(found, ['0 1', '0,1 2', '0,1,2 3'])
    })
  }
}
