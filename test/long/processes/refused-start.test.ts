import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { runScript } from '../../helpers/run-script.js'
import { temporaryFolder } from '../../helpers/temporary-folder.js'

const secret = 'a secret that only this test knows'
const PRODUCTION = { NODE_ENV: 'production' }
const SET_UP = `import { createServer } from 'node:http'
  import { readSecrets, sharedCluster } from 'tribeline'
  import { fetchSession, readyResponse } from 'tribeline/fetch'
  import { clusterSession } from 'tribeline/http'
  const secret = '${secret}'
  const refused = { secret, receiver: { address: '127.0.0.1', port: 0 }, membership: { service: 'static' } }
  const valid = { ...refused, mode: 'standalone' }
  const server = createServer().listen(0, '127.0.0.1')\n`

const ENDING: Record<string, string> = {
  'sharedCluster in a middleware': 'clusterSession({ cluster: sharedCluster(refused) })',
  'a function for the options': 'clusterSession({ cluster: sharedCluster(async () => refused) })',
  'a promise': 'clusterSession({ cluster: createCluster(refused) })',
  'a function': 'clusterSession({ cluster: () => createCluster(refused) })',
  'pub/sub': "sharedCluster(refused).pubsub('news')",
  'Socket.IO': `const [{ Server }, { createAdapter }] = await Promise.all([import('socket.io'), import('tribeline/socket.io')])
    new Server({ adapter: createAdapter(sharedCluster(refused)) })`,
  'a readiness check': 'await readyResponse(sharedCluster(refused))',
  'a request whose error the framework catches': `const withSession = fetchSession({ cluster: sharedCluster(refused) })
    await withSession(new Request('http://localhost/'), () => new Response()).catch(() => {})`,
  'a rejection that the application catches too': `const cluster = sharedCluster(refused)
    cluster().catch(() => {})
    clusterSession({ cluster })`,
  'a secret from a variable that is not set':
    'clusterSession({ cluster: sharedCluster(() => ({ ...valid, secret: readSecrets(process.env.NOT_SET) })) })',
  'asynchronous options without a secret': 'clusterSession({ cluster: sharedCluster(async () => ({})) })',
}
for (const [form, code] of Object.entries(ENDING)) {
  test.serial(`in production, refused options end the process: ${form}`, async t => {
    const error = await t.throwsAsync(runScript(SET_UP + code, PRODUCTION))
    t.like(error, { code: 1 })
    t.regex(error.message, /InvalidOptionError: (Missing options|Option secret)/)
  })
}

test.serial('a listener of uncaughtException gets the error once, and does not keep the process running', async t => {
  const code = `process.on('uncaughtException', error => setImmediate(() => console.log(error.option)))
    const cluster = sharedCluster(refused)
    clusterSession({ cluster })
    await readyResponse(cluster)`
  t.like(await t.throwsAsync(runScript(SET_UP + code, PRODUCTION)), { code: 1, stdout: 'persist\n' })
})

/** The process ends by itself after this, with code 0 unless the refusal has ended it. */
const CHECK = 'console.log((await readyResponse(sharedCluster(refused))).status)\nserver.close()'
const STAYING: Record<string, [code: string, env?: NodeJS.ProcessEnv]> = {
  'outside production': [`refused.unknown = 1\n${CHECK}`, { NODE_ENV: 'development' }],
  'under a test runner': [CHECK, { VITEST: 'true' }],
  'in node --test without isolation': [`process.execArgv.push('--test')\n${CHECK}`],
  'in vite build': [`process.argv.push('vite', 'build')\n${CHECK}`],
  'in next build': [CHECK.replace('sharedCluster', 'createCluster'), { NEXT_PHASE: 'phase-production-build' }],
  'in a worker thread, where SvelteKit prerenders': [
    `const { Worker } = await import('node:worker_threads')
    new Worker(${JSON.stringify(SET_UP + CHECK)}, { eval: true })
    server.close()`,
  ],
  'if only the application uses the cluster, and catches the error': [
    'await sharedCluster(refused)().catch(() => console.log(503))\nserver.close()',
  ],
}
for (const [where, [code, env]] of Object.entries(STAYING)) {
  test.serial(`refused options do not end the process ${where}`, async t => {
    t.regex((await runScript(SET_UP + code, { ...PRODUCTION, ...env })).stdout, /503/)
  })
}

const SOURCES: Record<string, string> = {
  throws: "() => (isUp ? valid : Promise.reject(new Error('The vault is down')))",
  'has no value': 'async () => ({ ...valid, secret: readSecrets(isUp ? secret : undefined) })',
  'is empty': "async () => ({ ...refused, persist: false, secret: isUp ? secret : '' })",
  'is a missing file':
    "() => ({ ...valid, secret: readSecrets({ file: process.env.FILE + (isUp ? '' : '.missing') }) })",
}
for (const [failure, options] of Object.entries(SOURCES)) {
  test.serial(`the start is retried if the source of the secret ${failure} at first`, async t => {
    const FILE = join(temporaryFolder(), 'secret')
    writeFileSync(FILE, secret)
    const code = `let isUp = false
      const cluster = sharedCluster(${options})
      const first = await readyResponse(cluster).then(({ ok }) => ok, () => false)
      isUp = true
      console.log(first, (await readyResponse(cluster)).ok)
      await cluster.leave()
      server.close()`
    t.regex((await runScript(SET_UP + code, { ...PRODUCTION, FILE })).stdout, /false.*true/)
  })
}
