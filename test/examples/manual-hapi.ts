/** Runs the engines for catbox on two members, fills their cache, and kills them. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { ask } from '../deployments/visitors.js'
import { until } from '../netns/host.js'
import { memberOf, RecipeProgram } from './manual-process.js'

const AFTER = `const pages = server.cache({ segment: 'pages', expiresIn: 600_000 })
const routes = {
  '/': ({ yar }) => 'visit ' + yar.set('visits', (yar.get('visits') ?? 0) + 1),
  '/logout': ({ yar }) => yar.reset() ?? 'bye',
  '/keys': () => String([...cluster.map('hapi', { persist: true }).keys()].length),
  // As in some frameworks, nobody awaits the promise of the engine.
  '/large': () => void cache[0].engine.set({ segment: 'pages', id: 'home' }, 'x'.repeat(1_100_000), 600_000) ?? 'sent',
  '/set': () => pages.set('home', { title: 'Tea' }).then(() => 'set'),
  '/get': async () => (await pages.get('home'))?.title ?? 'miss',
}
for (const [path, handler] of Object.entries(routes)) server.route({ method: 'GET', path, handler })
await server.start()
async function flood() {
  for (let page = 0; page < 2_000; page++) await pages.set('product ' + page, { html: 'x'.repeat(20_000) })
}
`

/** A host waits at its start only for the hosts that its stored map names. It writes that list about a second after they meet. */
async function untilFirstHostKnowsSecond(): Promise<void> {
  const [id] = /\w{32}/.exec(readFileSync('hapi8081/tribeline-folder', 'utf8'))!
  const args = ['-rqF', '--include=*.snapshot', id, 'hapi8080/tribeline-tables/map=hapi']
  await until('the stored map names the other host', 60_000, async () => spawnSync('grep', args).status === 0)
}

export async function tryHapi(recipe: string): Promise<void> {
  // The small heap makes the memory limit about 20 MB.
  await using program = new RecipeProgram('hapi.mjs', memberOf('hapi') + recipe + AFTER, ['--max-old-space-size=160'])
  const get = async (at: number, path: string, cookie = ''): Promise<string> =>
    (await ask(`http://localhost:${8_080 + at}${path}`, cookie)).text
  const [one, two] = await program.startMembers()
  assert.deepEqual(
    [await get(0, '/keys'), await get(0, '/keys')],
    ['0', '0'],
    'a request without a cookie stores no key',
  )
  const logIn = async (): Promise<string> => (await ask('http://localhost:8080/')).cookies[0]!.split(';')[0]!
  const cookie = await logIn()
  assert.equal(await get(0, '/set'), 'set')
  await one.run('flood()')
  assert.equal(await get(1, '/get'), 'miss', 'the flood has evicted the oldest page')
  assert.equal(await get(1, '/', await logIn()), 'visit 2', 'a full cache leaves room for a new session')
  assert.deepEqual([await get(1, '/', cookie), await get(0, '/set'), await get(1, '/get')], ['visit 2', 'set', 'Tea'])

  await untilFirstHostKnowsSecond()
  await one.kill()
  assert.deepEqual([await get(1, '/', cookie), await get(1, '/get')], ['visit 3', 'Tea'])
  await two.kill()
  await program.startMembers()
  assert.deepEqual(
    [await get(0, '/', cookie), await get(0, '/large'), await get(0, '/get')],
    ['visit 4', 'sent', 'miss'],
  )
  assert.deepEqual([await get(0, '/logout', cookie), await get(1, '/', cookie)], ['bye', 'visit 1'])
  console.log('PASS hapi')
}
