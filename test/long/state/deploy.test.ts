import { execFileSync } from 'node:child_process'
import { createHash, generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { once } from 'node:events'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { type SignOptions, signFile, startDeployer } from '../../../lib/integrations/deploy/index.js'
import { signed } from '../../../lib/integrations/deploy/manifest.js'
import { loopbackGroup, until } from '../../helpers/loopback-cluster.js'
import { testWith } from '../../helpers/platform.js'

const { publicKey, privateKey } = generateKeyPairSync('ed25519')
const stranger = generateKeyPairSync('ed25519')

function farm(t: ExecutionContext) {
  const root = mkdtempSync(join(tmpdir(), 'deploy-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const joinGroup = loopbackGroup(t)
  const start = async (name: string, publicKeys = [publicKey]) => {
    const cluster = await joinGroup(name)
    const [deployDir, watchDir] = [join(root, name), join(root, `${name}-watch`)]
    const deployer = await startDeployer({ cluster, deployDir, watchDir, publicKeys, intervalMs: 20 })
    t.teardown(() => deployer.close())
    const events: string[] = []
    for (const kind of ['deployed', 'removed'] as const)
      deployer.on(kind, file => events.push(`${kind} ${file.name} ${file.version}`))
    for (const kind of ['refused', 'failed'] as const)
      deployer.on(kind, one => events.push(`${kind} ${one.name}: ${one.error.message}`))
    return {
      cluster,
      deployer,
      deployDir,
      watchDir,
      sees: (pattern: RegExp) => until(() => events.some(text => pattern.test(text))),
      read: (file: string) => readFileSync(join(deployDir, file), 'utf8'),
      async put(file: string, content: string, options: Partial<SignOptions>) {
        writeFileSync(join(root, file), content)
        await signFile(join(root, file), { privateKey, ...options })
        for (const one of [file, `${file}.sig`]) renameSync(join(root, one), join(watchDir, one))
      },
    }
  }
  return { root, start, joinGroup }
}

test('a file reaches present and later members, and its highest version outlasts removal and restart', async t => {
  const { start, joinGroup } = farm(t)
  const [a, b] = await Promise.all([start('a'), start('b'), joinGroup('without')])
  const content = randomBytes(100_000).toString('hex')
  await a.put('empty', '', { version: 1 })
  await a.put('app.tgz', content, { version: 2 })
  await Promise.all([b.sees(/^deployed app.tgz 2/), b.sees(/^deployed empty/)])
  await a.cluster.leave()
  const c = await start('c')
  await c.sees(/^deployed app.tgz 2/)
  t.true(c.read('app.tgz') === content)
  await c.put('app.tgz', 'other', { version: 2 })
  await c.sees(/exists with another content/)
  await c.put('app.tgz', '', { version: 3, remove: true })
  await b.sees(/^removed app.tgz 3/)
  await Promise.all([b.cluster.leave(), c.cluster.leave()])

  const alone = await start('b')
  await alone.put('app.tgz', content, { version: 2 })
  await alone.sees(/^refused app.tgz: its version 2 is older than 3/)
  await (await start('a')).sees(/^removed app.tgz 3/)
  for (const { deployDir } of [a, b]) t.deepEqual(readdirSync(deployDir), ['.tribeline', 'empty'])
  t.deepEqual(alone.deployer.files, [{ name: 'empty', version: 1, path: join(b.deployDir, 'empty') }])
})

test('the secret of the group is no right to deploy', async t => {
  const { root, start, joinGroup } = farm(t)
  const [a, other] = await Promise.all([start('a'), joinGroup('other')])
  await a.put('kept', 'good', { version: 1 })
  await a.sees(/^deployed kept/)
  const good = { version: 5, size: 4, sha256: createHash('sha256').update('good').digest('hex') }
  const offers: [object | null, RegExp][] = [
    [signed({ ...good, name: 'foreign' }, stranger.privateKey), /foreign: none of the publicKeys/],
    [{ ...signed({ ...good, name: 'x' }, privateKey), name: 'renamed' }, /renamed: none of/],
    [{ ...signed({ ...good, name: 'raised' }, privateKey), version: 6 }, /raised: none of/],
    [{ ...signed({ ...good, name: 'kept' }, privateKey), size: 0, sha256: '' }, /kept: none of/],
    [signed({ ...good, name: 'swapped' }, privateKey), /swapped: its content is not/],
    [signed({ ...good, name: '../out' }, privateKey), /out: its name must/],
    [null, /damaged/],
  ]
  const rpc = other.channel.rpc('~deploy', request =>
    String(request).startsWith('list') ? offers.map(([one]) => one) : Buffer.from('evil'),
  )
  for (const [, pattern] of offers) await a.sees(pattern)
  t.deepEqual(
    [readdirSync(a.deployDir), readdirSync(join(a.deployDir, '.tribeline'))],
    [['.tribeline', 'kept'], ['kept.sig']],
  )
  t.false(existsSync(join(root, 'out')))
  t.is((await rpc.request(['piece', '../a-watch/kept', undefined, 0])).replies[0]?.value, undefined)
})

test('a forgotten signature is reported, and a failure is tried again', async t => {
  const a = await farm(t).start('a')
  writeFileSync(join(a.watchDir, 'app'), 'one')
  await a.sees(/^refused app: it has no .sig file/)
  mkdirSync(join(a.deployDir, 'app'))
  await a.put('app', 'one', {})
  await a.sees(/^failed app: EISDIR/)
  rmSync(join(a.deployDir, 'app'), { recursive: true })
  await a.sees(/^deployed app/)
  writeFileSync(join(a.watchDir, 'app'), 'two')
  await a.sees(/has changed since it was signed/)
  rmSync(join(a.watchDir, 'app'))
  await a.sees(/Sign its removal/)
  t.is(a.read('app'), 'one')
})

test('the executable bit is signed, and arrives', async t => {
  const { start } = farm(t)
  const [a, b] = await Promise.all([start('a'), start('b')])
  const isExecutable = (name: string): boolean => (statSync(join(b.deployDir, name)).mode & 0o100) !== 0
  const put = async (name: string, mode: number, change: object): Promise<void> => {
    const path = join(a.watchDir, name)
    writeFileSync(path, 'echo', { mode })
    await signFile(path, { privateKey })
    writeFileSync(`${path}.sig`, JSON.stringify({ ...JSON.parse(readFileSync(`${path}.sig`, 'utf8')), ...change }))
    // A copy often loses the bit, or gets it.
    chmodSync(path, mode ^ 0o111)
  }
  await a.deployer.close()
  await Promise.all([put('run', 0o755, {}), put('data', 0o644, {})])
  await Promise.all([put('added', 0o644, { executable: true }), put('taken', 0o755, { executable: undefined })])
  await a.cluster.leave()
  const again = await start('a')
  await Promise.all(['run', 'data'].map(name => b.sees(RegExp(`^deployed ${name}`))))
  await Promise.all(['added', 'taken'].map(name => again.sees(RegExp(`^refused ${name}: none of the publicKeys`))))
  t.deepEqual(['run', 'data'].map(isExecutable), [true, false])
})

test('a file that does not fit fails before it is written, and is a problem until it is withdrawn', async t => {
  const a = await farm(t).start('a')
  const report = async () => {
    const { shared, problems } = await AdminService.of(a.cluster).report()
    return { shared, problems: problems.filter(text => text.includes('deployed')) }
  }
  const { blocks, bsize } = statfsSync(a.deployDir)
  await a.put('small', 'one', { version: 7 })
  const manifest = signed({ name: 'large', version: 1, size: blocks * bsize, sha256: '0'.repeat(64) }, privateKey)
  writeFileSync(join(a.watchDir, 'large.sig'), JSON.stringify(manifest))
  await Promise.all([a.sees(/^failed large: it needs \d+ free bytes/), a.sees(/^deployed small/)])
  const { shared, problems } = await report()
  t.deepEqual(shared, [{ kind: 'file', name: 'small', summary: 'version 7', members: ['a'] }])
  t.regex(problems.join(), /^On a, large from watchDir is not deployed: it needs/)
  rmSync(join(a.watchDir, 'large.sig'))
  await until(async () => (await report()).problems.length === 0)
})

test('the command signs, and a start repairs a changed file but not a damaged version', async t => {
  const { root, start } = farm(t)
  const { cluster, deployer, deployDir, watchDir, sees, read } = await start('a')
  writeFileSync(join(root, 'key'), privateKey.export({ type: 'pkcs8', format: 'pem' }))
  writeFileSync(join(watchDir, 'app'), 'one')
  const output = execFileSync(process.execPath, [
    'dist/esm/cli.js',
    'sign',
    join(watchDir, 'app'),
    '--key',
    join(root, 'key'),
    '--version',
    '7',
  ])
  t.regex(String(output), /app.sig: version 7/)
  await sees(/^deployed app 7/)
  await deployer.close()
  writeFileSync(join(deployDir, 'app'), 'changed')
  const options = {
    cluster,
    deployDir,
    watchDir,
    intervalMs: 20,
    publicKeys: [publicKey.export({ type: 'spki', format: 'pem' })],
  }
  const again = await startDeployer(options)
  await once(again, 'deployed')
  await again.close()
  t.is(read('app'), 'one')
  await t.throwsAsync(startDeployer({ ...options, publicKeys: [readFileSync(join(root, 'key'))] }), {
    message: /got "a private ed25519 key"/,
  })
  await t.throwsAsync(startDeployer({ ...options, watchDir: deployDir }), { message: /^Option watchDir/ })
  writeFileSync(join(deployDir, '.tribeline/app.sig'), '')
  await t.throwsAsync(startDeployer(options), { code: 'DEPLOY_DAMAGED' })
})

const modeOf = (...path: string[]): number => statSync(join(...path)).mode & 0o777

testWith('file modes')(
  'a file is readable only for those who could read it when it was signed, and in watchDir',
  async t => {
    const { root, start } = farm(t)
    const [a, b] = await Promise.all([start('a'), start('b')])
    writeFileSync(join(root, 'usual'), '')
    const usual = modeOf(root, 'usual')
    const files = [
      ['key', 0o600, 0o600, usual & 0o700],
      ['signed-private', 0o600, 0o644, usual & 0o700],
      ['watched-private', 0o644, 0o600, usual & 0o700],
      ['for-group', 0o640, 0o640, usual & 0o770],
      ['script', 0o700, 0o700, 0o700],
      ['public', 0o644, 0o644, usual],
    ] as const
    for (const [name, atSigning, watched] of files) {
      const path = join(root, name)
      writeFileSync(path, name)
      chmodSync(path, atSigning)
      await signFile(path, { privateKey, version: 1 })
      chmodSync(path, watched)
      for (const one of [name, `${name}.sig`]) renameSync(join(root, one), join(a.watchDir, one))
    }
    await until(() => b.deployer.files.length === files.length)
    await Promise.all([a.cluster.leave(), b.cluster.leave()])
    await start('b')
    const c = await start('c')
    await until(() => c.deployer.files.length === files.length)
    for (const { deployDir } of [a, b, c])
      for (const [name, , , expected] of files) t.is(modeOf(deployDir, name), expected, `${deployDir} ${name}`)
  },
)

testWith('file modes')('a private file that an earlier release has signed is deployed, and stays private', async t => {
  const { start } = farm(t)
  const content = { name: 'key', version: 1, size: 4, sha256: createHash('sha256').update('good').digest('hex') }
  const signature = sign(
    null,
    Buffer.from(JSON.stringify(['tribeline deploy 1', ...Object.values(content)])),
    privateKey,
  )
  const earlier = { ...content, signature: signature.toString('base64') }
  const a = await start('a')
  writeFileSync(join(a.watchDir, 'key'), 'good', { mode: 0o600 })
  writeFileSync(join(a.watchDir, 'key.sig'), JSON.stringify(earlier))
  await a.sees(/^deployed key/)
  t.is(modeOf(a.deployDir, 'key'), 0o600)
  const stored = JSON.parse(readFileSync(join(a.deployDir, '.tribeline', 'key.sig'), 'utf8'))
  t.deepEqual(stored, { ...earlier, umask: 0o077 })
})
