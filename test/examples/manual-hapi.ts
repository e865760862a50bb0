/** Runs the engine for catbox on two members, and kills them. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { ask } from '../deployments/visitors.js'
import { until } from '../netns/host.js'
import { RecipeProcess } from './manual-process.js'

const BEFORE = `import { createCluster, readSecrets } from 'tribeline'
const cluster = await createCluster({ group: 'hapi', secret: readSecrets(process.env.CLUSTER_SECRET), persist: 'hapi' + process.env.PORT })
`
const AFTER = `const pages = server.cache({ segment: 'pages', expiresIn: 600_000 })
const routes = {
  '/': ({ yar }) => 'visit ' + yar.set('visits', (yar.get('visits') ?? 0) + 1),
  '/logout': ({ yar }) => yar.reset() ?? 'bye',
  '/keys': () => String([...cluster.map('hapi', { persist: true }).keys()].length),
  // As in some frameworks, nobody awaits the promise of the engine.
  '/large': () => void engine.set({ segment: 'pages', id: 'home' }, 'x'.repeat(1_100_000), 600_000) ?? 'sent',
  '/set': () => pages.set('home', { title: 'Tea' }).then(() => 'set'),
  '/get': async () => (await pages.get('home'))?.title ?? 'miss',
}
for (const [path, handler] of Object.entries(routes)) server.route({ method: 'GET', path, handler })
await server.start()
process.send('listening')
`

/** A host waits at its start only for the hosts that its stored map names. It writes that list about a second after they meet. */
async function untilFirstHostKnowsSecond(): Promise<void> {
  const [id] = /\w{32}/.exec(readFileSync('hapi8081/tribeline-folder', 'utf8'))!
  const args = ['-rqF', '--include=*.snapshot', id, 'hapi8080']
  await until('the stored map names the other host', 60_000, async () => spawnSync('grep', args).status === 0)
}

export async function tryHapi(recipe: string): Promise<void> {
  writeFileSync('hapi.mjs', BEFORE + recipe + AFTER)
  const members: RecipeProcess[] = []
  const start = (at: number): Promise<void> => {
    members[at] = new RecipeProcess('hapi.mjs', { PORT: String(8_080 + at) })
    return members[at].expect('listening')
  }
  const get = async (at: number, path: string, cookie = ''): Promise<string> =>
    (await ask(`http://localhost:${8_080 + at}${path}`, cookie)).text
  try {
    for (const at of [0, 1]) await start(at)
    assert.deepEqual(
      [await get(0, '/keys'), await get(0, '/keys')],
      ['0', '0'],
      'a request without a cookie stores no key',
    )
    const cookie = (await ask('http://localhost:8080/')).cookies[0]!.split(';')[0]
    assert.deepEqual([await get(1, '/', cookie), await get(0, '/set'), await get(1, '/get')], ['visit 2', 'set', 'Tea'])
    await untilFirstHostKnowsSecond()
    await members[0]!.kill()
    assert.deepEqual([await get(1, '/', cookie), await get(1, '/get')], ['visit 3', 'Tea'])
    await members[1]!.kill()
    await Promise.all([0, 1].map(start))
    assert.deepEqual(
      [await get(0, '/', cookie), await get(0, '/large'), await get(0, '/get')],
      ['visit 4', 'sent', 'miss'],
    )
    assert.deepEqual([await get(0, '/logout', cookie), await get(1, '/', cookie)], ['bye', 'visit 1'])
    console.log('PASS hapi')
  } finally {
    await Promise.all(members.map(member => member.kill()))
  }
}
