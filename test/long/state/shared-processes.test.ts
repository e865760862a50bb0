import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import test, { type ExecutionContext } from 'ava'
import { loopbackGroup } from '../../../bench/harness/loopback.js'
import { Worker } from '../../../bench/harness/worker.js'
import { signFile } from '../../../lib/integrations/deploy/index.js'
import { until } from '../../helpers/loopback-cluster.js'
import type { SharedMember } from '../../helpers/shared-member.js'

const LARGE = 64 * 2 ** 20 - 100

function processes(t: ExecutionContext, flags: readonly string[] = []) {
  const folder = mkdtempSync(`${tmpdir()}/shared-`)
  t.teardown(() => rmSync(folder, { recursive: true }))
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  // No window may end during the test.
  const windowMs = [20, 21].map(days => days * 86_400_000 + 7).find(ms => ms - (Date.now() % ms) > 600_000) as number
  const config = {
    folder,
    windowMs,
    group: loopbackGroup(6, 'static'),
    publicKeys: [String(publicKey.export({ type: 'spki', format: 'pem' }))],
  }
  const start = async (name: string): Promise<Worker<SharedMember>> => {
    const member = new Worker<SharedMember>('../test/helpers/shared-member.js', flags)
    t.teardown(() => member.stop())
    await member.ask('start', { ...config, name })
    return member
  }
  return { folder, privateKey, start }
}

test.serial('a server with a small heap outlives a flood of keys, and so does its session', async t => {
  const a = await processes(t, ['--max-old-space-size=64', '--no-warnings']).start('a')
  await a.ask('write', 1)
  await a.ask('flood', 100_000, 600_000)
  t.like(await a.ask('read', null), { sessions: 1, cached: 'a' })
})

test.serial('a rolling restart keeps the cache, and neither fails nor loses an exact hit', async t => {
  const { start } = processes(t)
  const serving = async (name: string) => {
    const member = await start(name)
    return { member, served: member.ask('serve', null, 600_000) }
  }
  const old = [await serving('a'), await serving('b')]
  await old[0]!.member.ask('write', 1)
  let counted = 0
  let successor = old[0]!.member
  for (const [at, { member, served }] of old.entries()) {
    successor = await start(`new${at}`)
    await member.ask('stop', null)
    const [hits, failed] = await served
    t.deepEqual([hits > 0, failed], [true, 0])
    counted += hits
  }
  t.like(await successor.ask('read', null), { cached: 'a' })
  t.is(await successor.ask('counted', null), counted)
})

test.serial('messages, a cache, a rate limit, the leader and a deployment go on after kill -9', async t => {
  const { folder, privateKey, start } = processes(t)
  const [a, b, c] = [await start('a'), await start('b'), await start('c')]
  await until(async () => (await a.ask('read', null)).leads === true)
  t.deepEqual(await a.ask('write', LARGE), ['met', 'met'])
  await until(async () => (await b.ask('read', null)).hits === 1)

  const content = randomBytes(30_000_000)
  const isWhole = (name: string): boolean =>
    existsSync(`${folder}/${name}/app`) && readFileSync(`${folder}/${name}/app`).equals(content)
  writeFileSync(`${folder}/a-watch/app`, content)
  await signFile(`${folder}/a-watch/app`, { privateKey })
  await until(() => readdirSync(`${folder}/b/.tribeline`).length > 0)
  a.kill()
  await until(async () => (await b.ask('read', null)).leads === true)
  for (const name of ['b', 'c']) t.is(existsSync(`${folder}/${name}/app`), isWhole(name), 'whole or not at all')
  t.deepEqual(await c.ask('read', null), { sizes: [LARGE], cached: 'a', hits: 1, leads: false, sessions: 1 })

  t.deepEqual(await b.ask('write', 10_000), ['met', 'met'])
  const again = await start('a')
  // Comparing 30 MB is slow, so a file that is whole is not read again.
  const missing = new Set(['b', 'c'])
  await until(async () => {
    for (const name of missing) if (isWhole(name)) missing.delete(name)
    return missing.size === 0 && (await again.ask('read', null)).hits === 2
  })
  t.deepEqual(await again.ask('read', null), { sizes: [], cached: 'b', hits: 2, leads: false, sessions: 2 })
})
