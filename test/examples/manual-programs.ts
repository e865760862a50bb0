/** Runs the blocks of the README or of the manual. `manual.ts` starts it in the folder where the package is installed. */

import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { PostgresProcess } from '../../bench/harness/postgres-process.js'
import { APPLICATION_BLOCKS, tryApplication } from './manual-application.js'
import { tryBetterAuth } from './manual-better-auth.js'
import { type Block, manualBlocks, codeOf as namedCode, SCRIPTS, scriptOf, TYPED_SERVER } from './manual-blocks.js'
import { tryHapi } from './manual-hapi.js'
import { tryClaims, tryFastifyLimit, tryLoginCodes } from './manual-keys.js'
import { tryLocks } from './manual-locks.js'
import { tryNestJs, tryQueues } from './manual-nestjs.js'

const ROOT = 'node_modules/tribeline'
const allBlocks = manualBlocks(ROOT)
const blocks = allBlocks.filter(({ name, language }) => /^(js|sh)$/.test(language) || name === TYPED_SERVER)
const codeOf = (name: string): string => namedCode(name, ROOT)

const APP = "import express from 'express'\nconst app = express()\n"
const SESSIONS = "import { clusterSession } from 'tribeline/http'\napp.use(clusterSession({ cluster }))\n"
const VISITS = "app.get('/', (req, res) => res.send('visit ' + (req.session.visits = (req.session.visits ?? 0) + 1)))\n"
const COUNTER = `${VISITS}const server = app.listen(process.env.PORT)\n`
/** Completes a block that only makes a cluster. */
const served = (code: string): string => code + APP + SESSIONS + COUNTER
const SHOP = served(codeOf('discovery-dns').replace('secret,', 'secret, name: process.env.NAME, rebalance: {},'))

/** How a block is tried. By default it runs as two servers, which must count the same visits. */
interface Trial {
  /** The program, if the block is only a part of one. */
  readonly program?: (code: string) => string
  /** A command that runs beside the servers. */
  readonly beside?: string
  /** A further check, when the visits are counted. */
  readonly check?: (code: string) => void
  readonly isAlone?: boolean
  /** Where the visits are counted. */
  readonly path?: string
}

const SERVER_XML = `<Server><Service><Engine name="Catalina" defaultHost="localhost">
<Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" channelSendOptions="6"/><Host name="localhost"/>
</Engine></Service></Server>`
const REDIS = "redis-server --bind 127.0.0.1 --save ''"
/** What the commands of `cli.md` find. */
const ON_CALL = `import Keyv from 'keyv'
import { KeyvTribeline } from 'tribeline/keyv'
import { RateLimiterTribeline } from 'tribeline/rate-limiter-flexible'
const cache = new Keyv({ store: new KeyvTribeline({ cluster, name: 'cache' }) })
await Promise.all([cache.set('product:7', { name: 'Tea', price: 250 }), cache.set('page:/search?q=green tea', '')])
await new RateLimiterTribeline({ cluster, prefix: 'login', points: 5, duration: 60 }).block('ann_192.0.2.7', 86_400)
setInterval(() => cluster.pubsub('events').publish('order.paid', { id: 4711, total: 250 }), 200)`
const EXPRESS = `${codeOf('discovery-dns') + APP}import session, { sessionOf } from 'tribeline/express-session'\n`
/** Completes a block that mounts the middleware. */
const MOUNTED: Trial = { program: code => EXPRESS + code + COUNTER }
const LOGINS = `${EXPRESS}app.use(session({ cluster }))\n${COUNTER}`
const LOGIN = "app.get('/login', (req, res) => sessionOf(req).login('ann').then(() => res.end()))\n"
const LOGOUT = "app.get('/logout', (req, res) => sessionOf(req).logout().then(() => res.end()))\n"
/** Runs a block in a handler, whose user is logged in. */
const IN_HANDLER: Trial = {
  program: code =>
    `${LOGINS}app.get('/try', async (req, res) => {\nawait sessionOf(req).login('ann')\n${code}res.send('done') })`,
  check: () => assert.equal(curl('localhost:8080/try'), 'done'),
}
const CHAT: Trial = { program: () => codeOf('express-program') + codeOf('socket-io-adapter') + LOGIN + LOGOUT }
const answers = (path: string, pattern: RegExp) => (): void => assert.match(curl(`localhost:8080${path}`), pattern)

/** Routes that need no login. The visits are counted in a map, because express-openid-connect has no `req.session`. */
const BEFORE_OPENID = `const visits = cluster.map('visits')
await visits.ready
app.get('/visits', async (req, res) => {
  await visits.setAcked('count', (visits.get('count') ?? 0) + 1)
  res.send('visit ' + visits.get('count'))
})
app.get('/end', async (req, res) => res.json((await cluster.users.endAll('ann')).sessions))
`

const SLOW_ROUTE = "app.get('/slow', (req, res) => setTimeout(() => res.end(), 2_000))\n"

const PRODUCTION = { CLUSTER_DNS: 'shop:4000', SESSION_DIR: 'production', METRICS_TOKEN: randomUUID() }
const TLS = { key: 'member.key', cert: 'member.crt', ca: 'ca.crt' }

const TRIALS: Readonly<Record<string, Trial>> = {
  certificates: {
    program: code => {
      shell(code)
      return SHOP.replace('secret,', `$& tls: ${JSON.stringify(TLS)},`)
    },
  },
  'dashboard-express': {
    program: code => `${SHOP}const isAdministrator = () => true\n${code}`,
    check: answers('/admin/api/report', /"web2"/),
  },
  'dashboard-fastify': {
    program: code =>
      codeOf('fastify-program').replace(
        'await app.listen',
        `import { adminHandler } from 'tribeline/admin'\n{ const fastify = app, authorize = () => ['read']\n${code}}\nawait app.listen`,
      ),
    check: answers('/admin/api/report', /"members"/),
  },
  'own-metrics': { program: code => SHOP + code, check: answers('/own-metrics', /^tribeline_ready/m) },
  'cli-examples': {
    program: () => `${SHOP}await cluster.users.login(cluster.sessions.create(), 'ann')`,
    check: code => assert.match(shell(code), /ann/),
  },
  'on-call-shorthand': {
    program: () => SHOP + ON_CALL,
    check: code => tryOnCall(code.replace('--group shop', '$& --dns shop:4000')),
  },
  'client-script': {
    program: () => codeOf('express-program'),
    check: code => assert.equal(outputOf(code), 'met\n'),
  },
  'standalone-script': { program: () => SHOP, isAlone: true, check: code => assert.equal(outputOf(code), '0\n') },
  'windows-shutdown': { program: code => SHOP + code },
  'disk-backup': { program: () => SHOP, isAlone: true, check: tryBackup },
  'restore-maps': { program: () => SHOP, isAlone: true, check: tryOldMaps },
  'restore-sessions': {
    program: () => SHOP,
    isAlone: true,
    check: code => tryOldSessions("persist: 'old/sessions'", 'tribeline-sessions', code),
  },
  'restore-disk-storage': {
    program: () => SHOP,
    isAlone: true,
    check: code =>
      tryOldSessions(
        "sessions: { storage: diskStorage({ path: 'old/sessions' }) }",
        '.',
        codeOf('restore-sessions') + code,
      ),
  },
  'express-commonjs': {
    program: code =>
      `${APP}const require = (await import('node:module')).createRequire(import.meta.url)\n${code}${COUNTER}`,
  },
  'socket-io-session': {
    program: code => codeOf('express-program') + code,
    check: () => {
      const connection = connectSocket()
      curl(`-d '42["visit"]' ${connection}`)
      assert.equal(curl(connection), '42["visits",4]')
    },
  },
  deployer: {
    check: () =>
      shell(`${codeOf('deploy-file')}until cmp -s prices.json web2/deployed/prices.json; do sleep 0.2; done
        ${codeOf('deploy-removal')}while [ -e web2/deployed/prices.json ]; do sleep 0.2; done`),
  },
  'websocket-session': {
    program: code => codeOf('http-program') + code.replace('const over =', 'socket.end()\nconst over ='),
    check: () => {
      const headers = [
        'Connection: Upgrade',
        'Upgrade: websocket',
        'Sec-WebSocket-Version: 13',
        `Sec-WebSocket-Key: ${'A'.repeat(22)}==`,
      ]
      assert.match(curl(`${headers.map(header => `-H '${header}'`).join(' ')} localhost:8081 || true`), /visits: 3/)
    },
  },
  'helper-cookies-off': MOUNTED,
  'cookie-name': MOUNTED,
  'passive-requests': MOUNTED,
  login: IN_HANDLER,
  'principal-of': MOUNTED,
  'login-roles': IN_HANDLER,
  'end-all': IN_HANDLER,
  'single-sign-on': MOUNTED,
  'openid-store': {
    beside: `node ${fileURLToPath(new URL('manual-provider.js', import.meta.url))}`,
    program: code => code.replace('app.use(auth(', `${BEFORE_OPENID}$&`) + SLOW_ROUTE,
    path: '/visits',
    check: tryOpenId,
  },
  'feature-flags': {
    program: code => {
      const [imports, mount] = SESSIONS.split('\n')
      return `${imports}\n${code.replace("app.get('/',", `${mount}\n${VISITS.replace('/', '/visits')}$&`)}`
    },
    path: '/visits',
    check: () => {
      for (const { command, shown } of commandsOf('feature-flags-commands'))
        assert.equal(shell(command).trim(), shown.trim())
    },
  },
  'socket-io-adapter': {
    ...CHAT,
    check: () => {
      curl('localhost:8080/login')
      const connection = connectSocket()
      curl('-X POST localhost:8080/notify')
      assert.equal(curl(connection), '42["news","hello"]')
      curl('localhost:8081/logout')
      assert.match(curl(connection), /^41/, 'a logout disconnects the socket')
    },
  },
  'socket-io-emitter': {
    ...CHAT,
    check: code => {
      curl('localhost:8080/login')
      const connection = connectSocket()
      assert.equal(outputOf(code), '1 connected\n')
      assert.equal(curl(connection), '42["news","Your report is ready"]')
    },
  },
  'production-program': {
    program: code => `Object.assign(process.env, ${JSON.stringify(PRODUCTION)})\n${code}`,
    check: () => {
      assert.match(curl('localhost:8080/ready'), /"ready":true/)
      const metrics = "'localhost:8080/metrics?scope=cluster' -w %{http_code}"
      assert.match(curl(metrics), /403$/)
      assert.match(
        curl(`-H 'Authorization: Bearer ${PRODUCTION.METRICS_TOKEN}' ${metrics}`),
        /^tribeline_cluster_problems \d/m,
      )
      assert.match(
        shell("curl -si -H 'X-Forwarded-Proto: https' localhost:8081"),
        /^set-cookie: connect.sid=.*; Secure/im,
      )
    },
  },
  'trace-waits': { program: code => SHOP + code },
  'migrate-store': { beside: REDIS, program: code => APP + code + COUNTER },
  'ready-and-drain': { program: code => SHOP + code, check: answers('/ready', /ready/) },
  'postgres-import': {
    program: code =>
      `${APP}import session from 'express-session'\n${codeOf('postgres-home')
        .match(/^.*\bpg\b.*\n/gm)
        ?.join('')}${code}${COUNTER}`,
  },
  'rebalancer-switch': { program: code => SHOP + code },
  'redis-home': { beside: REDIS },
  'redis-import': {
    beside: REDIS,
    program: code =>
      `${APP}import session from 'express-session'\nconst client = (await import('redis')).createClient()\n${code}${COUNTER}`,
  },
  'session-outside-request': { program: code => SHOP + code },
  'session-server-client': { beside: codeOf('session-server') },
  'test-route': {
    program: () => `${codeOf('express-program')}export { cluster, server }`,
    isAlone: true,
    check: code => {
      writeFileSync('script.mjs', code)
      assert.match(shell(codeOf('test-command').replace('--test', '$& script.mjs')), /pass 1$/m)
    },
  },
  'simulated-failures': {
    isAlone: true,
    program: code => code + served("const cluster = await createCluster({ secret, mode: 'standalone' })\n"),
  },
  'tomcat-program': { path: '/shop' },
  'tomcat-logins': {
    path: '/shop',
    program: code =>
      codeOf('tomcat-program')
        .replace('tomcatHome }', 'springPrincipal, tomcatHome }')
        .replace(/^const home.*/m, code),
  },
}

/** On a busy machine, `status` and `doctor` rightly report a problem. Every other command must succeed. */
function shell(script: string): string {
  const trap = `trap 'code=$?; [[ $code = 1 && $BASH_COMMAND =~ tribeline\\ (status|doctor) ]] || exit $code' ERR`
  return execFileSync('bash', ['-c', `${trap}\n${script}`], { encoding: 'utf8', timeout: 180_000 })
}

/** Runs a program to its end. */
function outputOf(program: string): string {
  writeFileSync('script.mjs', program)
  return shell('node script.mjs')
}

function transpiled(code: string): string {
  return ts.transpile(code, { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext })
}

function curl(rest: string): string {
  return shell(`curl -s --retry 60 --retry-connrefused --retry-delay 1 -c jar -b jar ${rest}`).trim()
}

/** Connects to the second server's Socket.IO by long polling, and returns the URL of the connection. */
function connectSocket(): string {
  const url = 'localhost:8081/socket.io/?EIO=4&transport=polling'
  const connection = `'${url}&sid=${JSON.parse(curl(`'${url}'`).slice(1)).sid}'`
  curl(`-d 40 ${connection}`)
  curl(connection)
  return connection
}

/** The commands in `console` blocks, each with the output that is shown. `where`: the name of a block or a page. */
function commandsOf(where: string): { command: string; shown: string }[] {
  return allBlocks
    .filter(({ name, page, language }) => language === 'console' && (name === where || page === where))
    .flatMap(({ code }) => [...code.matchAll(/^\$ (.*)\n([^$]*)/gm)])
    .map(([, command = '', shown = '']) => ({ command, shown }))
}

/** Runs each command of the page. Its output must begin like the one shown, apart from numbers and spaces. */
function tryOnCall(shorthand: string): void {
  const shape = (text: string): string => (text.trim().split('\n')[0] ?? '').replace(/[\d,]+ (\w+?)s?\b|\s+/g, '$1')
  for (const { command, shown } of commandsOf('cli.md')) {
    const isEndless = command.includes('subscribe')
    const output = shell(
      `${shorthand}{ ${command}; } ${isEndless ? '| head -n 1' : command.includes('status') ? '|| true' : ''}`,
    )
    if (command.includes('status')) assert.match(output, /^LIMIT +USED +FULL.*\nsessions /m)
    else assert.equal(shape(output), shape(isEndless ? shown.replace(/.*\nweb2/, output.slice(0, 4)) : shown), command)
  }
}

/** A login begins on one member and ends on the other. Both ways to log out must reach both members. */
function tryOpenId(): void {
  const logIn = (): void => {
    const form = curl('-L localhost:8080/login')
    curl(`-d '${form}' localhost:8081/callback`)
    for (const port of [8_080, 8_081]) assert.equal(curl(`localhost:${port}`), '{"user":"ann"}')
  }
  for (const path of ['logout', 'end']) {
    logIn()
    shell('cp jar stolen')
    // The library saves the session at the end of each request, which must not undo the logout.
    const answer = shell(
      `curl -s -b jar localhost:8081/slow >/dev/null & sleep 1; curl -s -b jar -c jar localhost:8080/${path}; wait`,
    )
    if (path === 'end') assert.equal(answer, '1')
    for (const port of [8_080, 8_081]) assert.match(shell(`curl -s -b stolen localhost:${port}`), /^Found.*authorize/)
  }
}

/** A flood of keys evicts a token from its own store, but not from the store that the page recommends. */
function tryTokens(): void {
  const flood = `const pages = new KeyvTribeline({ cluster, name: 'pages' })
    for (const store of [pages, tokens]) await store.set('token', 'kept', 600_000)
    for (let page = 0; page < 63_000; page++) await pages.set('page:' + page, 'x'.repeat(1_000), 600_000)
    console.log(await pages.get('token'), await tokens.get('token'))
    await cluster.leave()`
  const recipe = codeOf('cache-program').replace("group: 'shop',", "$& persist: 'tokens',") + codeOf('cache-tokens')
  writeFileSync('script.mjs', recipe + flood)
  assert.match(shell('node --max-old-space-size=128 script.mjs 2>&1'), /TRIBELINE_EVICTING.*^undefined kept$/ms)
  console.log('PASS tokens in a flood of keys')
}

/** The first line makes the backup. The others restore it, which undoes a logout. */
function tryBackup(code: string): void {
  const [backUp, ...restore] = code.replaceAll('/var/lib/shop', 'data').split('\n')
  const sessionsAfter = (work: string): string => {
    const program = `import { createCluster } from 'tribeline'
      const cluster = await createCluster({ mode: 'standalone', persist: 'data/sessions' })
      ${work}
      console.log(cluster.sessions.size)
      await cluster.leave()`
    return outputOf(program).trim()
  }
  assert.equal(sessionsAfter("cluster.sessions.create({ id: 'of-ann', attributes: [['user', 'ann']] })"), '1')
  shell(backUp!)
  assert.equal(sessionsAfter("await cluster.sessions.find('of-ann').invalidate()"), '0')
  shell(restore.join('\n'))
  assert.equal(sessionsAfter(''), '1')
}

/** `database`: where the storage keeps it in the folder. A member would make its copy only after a minute. */
function tryOldSessions(storage: string, database: string, code: string): void {
  const idsAfter = (work: string): string =>
    outputOf(`import { createCluster } from 'tribeline'
      import { diskStorage } from 'tribeline/disk'
      const cluster = await createCluster({ mode: 'standalone', ${storage} })
      ${work}
      console.log([...cluster.sessions.ids()].join())
      await cluster.leave()`).trim()
  const create = (id: string): string => `cluster.sessions.create({ id: '${id}', attributes: [['user', 'ann']] })`
  rmSync('old', { recursive: true, force: true })
  assert.equal(idsAfter(create('earlier')), 'earlier')
  shell(`cp -a old/sessions/${database} old/copy; mv old/copy old/sessions/tribeline-old-sessions`)
  assert.equal(idsAfter(`await cluster.sessions.find('earlier').invalidate(); ${create('later')}`), 'later')
  shell(code.replaceAll('/var/lib/shop', 'old'))
  assert.equal(idsAfter(''), 'earlier')
}

/** A map is set aside if the database is missing. */
function tryOldMaps(code: string): void {
  const program = `import { createCluster } from 'tribeline'
    const cluster = await createCluster({ mode: 'standalone', persist: 'maps/sessions' })
    const flags = cluster.map('flags', { persist: true })
    await flags.ready
    console.log([...flags.keys()].join())
    await flags.setAcked(process.argv[2], true)
    await cluster.leave()`
  writeFileSync('script.mjs', program)
  assert.equal(shell('node script.mjs old; rm -r maps/sessions/tribeline-sessions; node script.mjs new').trim(), '')
  shell(code.replaceAll('/var/lib/shop', 'maps'))
  assert.equal(shell('node script.mjs last').trim(), 'old')
}

/** Deno has no TLS-PSK, so the program needs certificates there, and the commands need them too. */
function tryReadmeOnDeno(): void {
  shell(codeOf('certificates'))
  const flags = Object.entries(TLS)
    .map(([name, path]) => `--tls-${name} ${path}`)
    .join(' ')
  writeFileSync('server.mjs', codeOf('readme-program'))
  const refused = shell(`CLUSTER_SECRET=${randomUUID()} deno run -A server.mjs 2>&1 || true`)
  assert.match(refused, /Option tls must be given in Deno.*use `tls` here/)
  tryReadme(code =>
    code
      .replace("group: 'shop',", `$& tls: ${JSON.stringify(TLS)},`)
      .replaceAll('node server.mjs', 'deno run -A server.mjs')
      .replaceAll('--group shop', `$& ${flags}`),
  )
}

function tryReadme(adapted: (code: string) => string = String): void {
  writeFileSync('server.mjs', adapted(codeOf('readme-program')))
  const script = adapted(`${codeOf('readme-start')}npx --no tribeline doctor --group shop\n${codeOf('readme-kill')}`)
  // `wait` fails if SIGTERM has killed the server, in place of a drain.
  const output = shell(`exec 2>&1\n${script}wait $second`)
  assert.deepEqual(output.match(/^node\d: visit \d$/gm), script.match(/node\d: visit \d$/gm) ?? 'some visits')
  assert.match(output, /^node1 +\S.*\nnode2 +\S/m, '`status` shows both servers')
  assert.doesNotMatch(output, /There is no multicast/, '`doctor` hears its own heartbeat')
  assert.match(output, /^bye$/m)
  assert.doesNotMatch(output, /TRIBELINE_DATA_LOST/)
  console.log('PASS README.md')
}

async function tryBlock({ name, code }: Block): Promise<void> {
  const {
    program = code.includes('process.env.PORT') ? String : served,
    beside,
    check,
    isAlone,
    path = '',
  } = TRIALS[name] ?? {}
  const children: ChildProcess[] = []
  const start = (command: string, env = {}): number =>
    children.push(
      spawn('bash', ['-c', command], {
        env: { ...process.env, ...env },
        detached: true,
        stdio: ['ignore', 'ignore', 'inherit'],
      }),
    )
  writeFileSync('server.mjs', program(code))
  rmSync('jar', { force: true })
  try {
    if (beside !== undefined) start(beside)
    for (const [visit, server] of (isAlone ? [0, 0] : [0, 1, 0]).entries()) {
      if (visit === server) start('node server.mjs', { PORT: 8_080 + server, NAME: `web${server + 1}` })
      assert.equal(curl(`localhost:${8_080 + server}${path}`), `visit ${visit + 1}`, name)
    }
    check?.(code)
    console.log(`PASS ${name}`)
  } finally {
    const running = children.filter(({ exitCode }) => exitCode === null)
    for (const { pid } of running) process.kill(-pid!, 'SIGKILL')
    await Promise.all(running.map(child => once(child, 'exit')))
  }
}

/** A comment after `console.log` says what it prints. */
function tryScript(name: string, code: string): void {
  const expected = [...code.matchAll(/console\.log.* \/\/ (.*\n)/g)].map(([, line]) => line)
  assert.equal(outputOf(transpiled(code)), expected.join(''), name)
  console.log(`PASS ${name}`)
}

if (process.argv[2] === 'readme') tryReadme()
else if (process.argv[2] === 'deno') tryReadmeOnDeno()
else {
  // A trial must not end unnoticed when its block is deleted.
  for (const name of Object.keys(TRIALS)) codeOf(name)
  const isChosen = (name: string): boolean => name.includes(process.argv[2] ?? '')
  Object.assign(process.env, { CLUSTER_SECRET: randomUUID(), SESSION_SECRET: randomUUID() })
  Object.assign(process.env, {
    ISSUER_BASE_URL: 'http://127.0.0.1:9000',
    CLIENT_ID: 'shop',
    BASE_URL: 'http://localhost:8080',
  })
  const postgres = await PostgresProcess.start()
  await postgres.sql('CREATE TABLE session (sid varchar PRIMARY KEY, sess json, expire timestamp)')
  process.env.DATABASE_URL = `postgres://postgres@127.0.0.1:${postgres.port}/postgres`
  mkdirSync('conf')
  writeFileSync('conf/server.xml', SERVER_XML)
  shell(codeOf('deploy-keys'))
  if (isChosen('application')) await tryApplication(codeOf)
  if (isChosen('recipe login codes')) await tryLoginCodes(codeOf('recipe-login-codes'))
  if (isChosen('recipe queues')) await tryQueues(codeOf('recipe-queue'), codeOf('recipe-nestjs-queue'))
  if (isChosen('recipe nestjs')) await tryNestJs(codeOf('recipe-nestjs-throttler') + codeOf('recipe-nestjs-cache'))
  if (isChosen('recipe fastify')) await tryFastifyLimit(codeOf('recipe-fastify-limit'))
  if (isChosen('recipe better-auth')) await tryBetterAuth(codeOf)
  if (isChosen('recipe hapi')) await tryHapi(codeOf('recipe-hapi'))
  if (isChosen('recipe locks')) await tryLocks(codeOf('recipe-locks'), postgres)
  if (isChosen('recipe claims')) await tryClaims(codeOf('recipe-claims'))
  if (isChosen('tokens')) tryTokens()
  for (const page of Object.keys(SCRIPTS).filter(isChosen)) tryScript(page, scriptOf(ROOT, page))
  if (isChosen('merge-function')) tryScript('merge-function', codeOf('merge-function'))
  for (const block of blocks.filter(({ name, page }) => isChosen(name) || isChosen(page))) {
    const isPart =
      (APPLICATION_BLOCKS.includes(block.name) && !(block.name in TRIALS)) ||
      block.name.startsWith('deploy-') ||
      Object.values(TRIALS).some(({ beside }) => beside === block.code)
    if (!isPart && (block.name in TRIALS || !(block.page in SCRIPTS))) await tryBlock(block)
  }
  await postgres.stop()
}
