import { execFile, spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import { createCluster } from '../../../lib/index.js'
import { diskStorage } from '../../../lib/storage/disk/index.js'
import { runScript } from '../../helpers/run-script.js'
import { temporaryFolder } from '../../helpers/temporary-folder.js'
import { command } from '../../integration/cli-helpers.js'

const NOBODY = 65_534
const OWN_MOUNTS = ['--map-root-user', '--mount']
const ALONE = {
  membership: { service: 'static', members: [] },
  receiver: { address: '127.0.0.1', port: 0 },
  replication: { joinTimeoutMs: 0 },
} as const

/** The beginning of a program. `outcomes` starts a member with the folder in each way, and prints how that ends. */
const SET_UP = `import { diskStorage } from 'tribeline/disk'
  const alone = ${JSON.stringify(ALONE)}
  const outcome = options => createCluster({ ...alone, ...options }).then(
    cluster => cluster.leave().then(() => 'started'),
    ({ code, message }) => code + ' ' + message,
  )
  async function outcomes(path) {
    const sessions = { storage: diskStorage({ path }) }
    for (const options of [{ persist: path }, { persist: { path }, mode: 'standalone' }, { sessions }])
      console.log(await outcome(options))
  }\n`

const linesOf = ({ stdout }: { stdout: string }): string[] => stdout.trim().split('\n')

/** Runs a program as the user nobody, after it has loaded all code, which that user may be unable to read. */
async function asNobody(code: string): Promise<string[]> {
  const change = `await outcome({ persist: ${JSON.stringify(temporaryFolder())} })
    process.setgid(${NOBODY})
    process.setuid(${NOBODY})\n`
  return linesOf(await runScript(SET_UP + change + code, {}))
}

/** A folder of root, which everybody can read. */
function freshVolume(): string {
  const volume = temporaryFolder()
  chmodSync(volume, 0o755)
  return volume
}

// Only root can run a process as another user.
if (process.geteuid?.() === 0) {
  for (const below of ['', 'shop/sessions']) {
    test(`a volume of root is refused with its owner and a remedy that works: /${below}`, async t => {
      const volume = freshVolume()
      const folder = path.join(volume, below)
      const start = (): Promise<string[]> => asNobody(`await outcomes(${JSON.stringify(folder)})`)
      const refusals = await start()
      t.is(refusals.length, 3)
      for (const refusal of refusals) {
        t.regex(refusal, RegExp(`^INVALID_OPTION Option (persist|sessions.storage) .* ${folder} .*EACCES`))
        t.regex(refusal, RegExp(`${volume} belongs to root.* runs as user ${NOBODY}`))
      }
      await promisify(execFile)('sh', ['-c', /as root: (.*)/.exec(refusals[0]!)![1]!])
      t.deepEqual(await start(), ['started', 'started', 'started'])
      t.false(readdirSync(folder).some(name => name.startsWith('.')))
    })
  }

  test('a folder is refused if it was given to the user without its content', async t => {
    const [shared, own] = [freshVolume(), temporaryFolder()]
    const options = `[{ persist: ${JSON.stringify(shared)} }, { sessions: { storage: diskStorage({ path: ${JSON.stringify(own)} }) } }]`
    const program = `for (const options of ${options}) console.log(await outcome(options))`
    await runScript(SET_UP + program, {})
    for (const folder of [shared, own]) chownSync(folder, NOBODY, NOBODY)
    const [first, second] = await asNobody(program)
    t.regex(first!, RegExp(`${shared}/tribeline-sessions belongs to root.*chown -R ${NOBODY}`))
    t.regex(second!, RegExp(`${own}/LOCK belongs to root.*chown -R ${NOBODY}`))
  })

  test("a folder that root's running server uses is refused for another user, but not for a client", async t => {
    const persist = temporaryFolder()
    chmodSync(persist, 0o777)
    await using _server = await createCluster({ ...ALONE, persist })
    const [member, client] = await asNobody(`const persist = ${JSON.stringify(persist)}
      const sessions = { storage: diskStorage({ path: persist }) }
      console.log(await outcome({ persist }))
      console.log(await outcome({ persist, mode: 'client' }), await outcome({ sessions, mode: 'client' }))`)
    t.regex(member!, /belongs to root.*all processes of a folder as one user/)
    t.is(client, 'started started')
  })

  test("a volume that the user's group may write is accepted, as with fsGroup", async t => {
    const volume = freshVolume()
    await runScript(`${SET_UP} await outcomes(${JSON.stringify(volume)})`, {})
    await promisify(execFile)('sh', ['-c', `chgrp -R ${NOBODY} "$0" && chmod -R g+rwX "$0"`, volume])
    t.deepEqual(await asNobody(`await outcomes(${JSON.stringify(volume)})`), ['started', 'started', 'started'])
  })

  test('an own folder that is read-only is refused with chmod as the remedy', async t => {
    const folder = temporaryFolder()
    chownSync(folder, NOBODY, NOBODY)
    chmodSync(folder, 0o500)
    for (const refusal of await asNobody(`await outcomes(${JSON.stringify(folder)})`))
      t.regex(refusal, /mode 500.*chmod -R u\+rwX/)
  })
}

// A volume can only be mounted where the system allows namespaces.
if (spawnSync('unshare', [...OWN_MOUNTS, 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0) {
  const onVolume = async (options: string, prepare = ''): Promise<string[]> => {
    const script = `mount -t tmpfs -o ${options} tmpfs "$2" && { ${prepare}\nexec "$0" --input-type=module -e "$1" "$2"; }`
    const program = `import { createCluster } from 'tribeline'
      ${SET_UP} for (const below of ['', '/shop/sessions']) await outcomes(process.argv[1] + below)
      if (process.getActiveResourcesInfo().includes('Timeout')) console.log('A timer delays the exit')`
    const words = [...OWN_MOUNTS, 'sh', '-c', script, process.execPath, program, temporaryFolder()]
    return linesOf(await promisify(execFile)('unshare', words))
  }

  test('a read-only volume is refused', async t => {
    for (const refusal of await onVolume('ro')) t.regex(refusal, /EROFS.*read-only.*ReadWritePaths/)
  })

  test('a volume without free bytes or inodes still starts, and delays no exit', async t => {
    const started = Array(6).fill('started')
    t.deepEqual(await onVolume('size=64k', 'cat /dev/zero > "$2/full"'), started)
    t.deepEqual(await onVolume('nr_inodes=1'), started)
  })
}

test('a path that cannot become a folder is refused', async t => {
  const [file, link] = ['file', 'link'].map(name => path.join(temporaryFolder(), name)) as [string, string]
  writeFileSync(file, '')
  symlinkSync('missing', link)
  for (const folder of [file, path.join(file, 'sessions'), link]) {
    for (const options of [{ persist: folder }, { sessions: { storage: diskStorage({ path: folder }) } }]) {
      const error = await t.throwsAsync(createCluster({ mode: 'standalone', ...options }), { message: /Choose/ })
      t.like(error, { code: 'INVALID_OPTION', retriable: false })
    }
  }
})

test('a path with an unexpanded variable is refused before anything is made', async t => {
  const cwd = temporaryFolder()
  const program = `${SET_UP} process.chdir(${JSON.stringify(cwd)}); await outcomes(process.env.FOLDER)`
  for (const FOLDER of [`\${SESSION_DIR}`, `\${STATE:-/var/lib}/sessions`, `state/\${APP}`]) {
    const refusals = linesOf(await runScript(program, { FOLDER }))
    t.is(refusals.length, 3)
    for (const refusal of refusals) t.regex(refusal, /^INVALID_OPTION .*no shell has expanded.*full path/)
  }
  t.deepEqual(readdirSync(cwd), [])
})

test('a refused folder ends a server with a lazy cluster, and tribeline server', async t => {
  const file = path.join(temporaryFolder(), 'file')
  writeFileSync(file, '')
  const program = `${SET_UP} import { sharedCluster } from 'tribeline'
    import { clusterSession } from 'tribeline/http'
    setInterval(() => {}, 1_000)
    clusterSession({ secret: crypto.randomUUID(), cluster: sharedCluster({ ...alone, persist: ${JSON.stringify(file)} }) })`
  const message = /InvalidOptionError: Option persist must be a folder that this process can write/
  t.like(await t.throwsAsync(runScript(program, { NODE_ENV: 'production' }), { message }), { code: 1 })

  const server = command(t, [
    'server',
    '--address',
    '127.0.0.1',
    '--port',
    '0',
    '--member',
    '127.0.0.1:1',
    '--disk',
    file,
  ])
  await server.said(/--disk must be a folder that this process can write/)
  t.not(await server.ended, 0)
})

/** The flags of the manual, for this project and a folder. */
function manualFlags(folder: string): string[] {
  const page = readFileSync('lib/docs/operations/security.md', 'utf8')
  const [, flags] = /<!--permission-flags-->\n```console\nnode (.*?) server\.mjs\n```/s.exec(page)!
  const words = flags!.replaceAll(/['\\]/g, '').split(/\s+/)
  return words.map(word => word.replace('/srv/shop', process.cwd()).replace('/var/lib/shop/sessions', folder))
}

/** Returns what the program has printed. It may kill itself. */
async function withFlags(flags: readonly string[], code: string): Promise<string> {
  const words = [...flags, '--input-type=module', '-e', `import { createCluster } from 'tribeline'\n${code}`]
  const ended = promisify(execFile)(process.execPath, words, { timeout: 60_000 })
  return (await ended.catch(error => (error.signal === 'SIGKILL' ? error : Promise.reject(error)))).stdout.trim()
}

for (const end of ['await cluster.leave()', "process.kill(process.pid, 'SIGKILL')"]) {
  test(`with the manual's flags for --permission, sessions and maps survive: ${end}`, async t => {
    const persist = path.join(realpathSync(temporaryFolder()), 'shop/sessions')
    const program = `process.on('warning', ({ code, message }) => code === 'TRIBELINE_DISK' && console.log(message))
      const cluster = await createCluster(${JSON.stringify({ ...ALONE, persist })})
      const [{ sessions }, starts] = [cluster, cluster.map('starts')]
      await starts.ready
      const found = [sessions.size, starts.size].join()
      await sessions.commit(sessions.create().set('user', 'ann'))
      // These overwrites cause a snapshot.
      for (let n = 0; n < 300; n++) await starts.setAcked(found, 'x'.repeat(100_000))
      console.log(found, cluster.stats().disk.problem)
      ${end}`
    for (const found of ['0,0', '1,1', '2,2'])
      t.is(await withFlags(manualFlags(persist), program), `${found} undefined`)
  })
}

test("with the manual's flags for --permission, diskStorage stores sessions", async t => {
  const folder = path.join(realpathSync(temporaryFolder()), 'web1')
  const program = `${SET_UP}
    const cluster = await createCluster({ ...alone, sessions: { storage: diskStorage({ path: ${JSON.stringify(folder)} }) } })
    console.log(cluster.sessions.size)
    cluster.sessions.create({ attributes: [['user', 'ann']] })
    await cluster.leave()`
  for (const size of ['0', '1']) t.is(await withFlags(manualFlags(folder), program), size)
})

test('with --permission, a folder that is not allowed is refused with the flags that it needs', async t => {
  const parent = realpathSync(temporaryFolder())
  const [folder, link, target] = ['new', 'link', 'target'].map(name => path.join(parent, name)) as [
    string,
    string,
    string,
  ]
  mkdirSync(target)
  symlinkSync(target, link)
  const flags = manualFlags(folder)
  for (const [given, needed, allowed] of [
    [folder, folder, flags.filter(flag => !flag.includes(`write=${folder}`))],
    [folder, folder, flags.filter(flag => !flag.includes(`read=${folder}`))],
    [`${folder}2`, `${folder}2`, manualFlags(`${folder}2`).map(flag => flag.replace('/*', ''))],
    [link, target, manualFlags(link)],
  ] as const) {
    const refusals = await withFlags(allowed, `${SET_UP} await outcomes(${JSON.stringify(given)})`)
    for (const refusal of refusals.split('\n'))
      t.true(refusal.endsWith(`--allow-fs-read='${needed}/*' --allow-fs-write='${needed}/*'`), refusal)
  }
})

test('with --permission, the error names the file that classic-level may not read', async t => {
  const persist = temporaryFolder()
  const flags = manualFlags(persist).filter(flag => !flag.includes('alpine'))
  const program = `await createCluster({ mode: 'standalone', persist: ${JSON.stringify(persist)} })
    .then(() => console.log('started'), ({ code, message }) => console.log(code, message))`
  const others = readdirSync('node_modules').filter(name => name !== 'classic-level')
  const readable = ['dist', 'package.json', ...others.map(name => `node_modules/${name}`)]
  const narrow = [
    ...flags.filter(flag => !flag.includes(process.cwd())),
    ...readable.map(name => `--allow-fs-read=${path.resolve(name)}`),
  ]
  const refusal = await withFlags(narrow, program)
  t.regex(refusal, /^MISSING_PACKAGE .*may not read \S+classic-level.*--allow-fs-read/)
  t.notRegex(refusal, /npm install/)
  if (process.platform === 'linux') t.regex(await withFlags(flags, program), /may not read \/etc\/alpine-release/)
})
