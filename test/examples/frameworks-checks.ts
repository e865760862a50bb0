/** Checks the installed project in the current folder. `frameworks.ts` runs it in a namespace, with which its processes end. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Page, request } from 'playwright-core'
import { type ClusterOptions, createChannel, createCluster } from '../../lib/index.js'
import { launchChromium } from './chromium.js'

const PATIENCE_MS = 90_000
const secret = randomUUID()
const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'))
Object.assign(process.env, {
  PATH: `${process.cwd()}/node_modules/.bin:${process.env['PATH']}`,
  CLUSTER_SECRET: secret,
  CLUSTER_DNS: 'localhost:4000',
  ADMIN_PASSWORD: secret,
  HOSTNAME: '127.0.0.1',
  HOST: '127.0.0.1',
  NEXT_TELEMETRY_DISABLED: '1',
  NUXT_TELEMETRY_DISABLED: '1',
  DO_NOT_TRACK: '1',
  npm_config_update_notifier: 'false',
})

let nextPort = 3000

class Program {
  readonly url: string
  /** Resolves with the exit code or the signal. */
  readonly ended: Promise<unknown>
  readonly child: ChildProcess
  output = ''

  constructor(command: string) {
    const port = nextPort++
    this.url = `http://127.0.0.1:${port}`
    const env = { ...process.env, PORT: String(port), ORIGIN: this.url }
    this.child = spawn('bash', ['-c', `exec env ${command}`], { env })
    this.ended = once(this.child, 'close').then(([code, signal]) => code ?? signal)
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.on('data', text => {
        this.output += text
        process.stderr.write(text)
      })
    }
  }

  /** The status and the body, or why there is no response. */
  get(path: string): Promise<string> {
    return fetch(this.url + path, { headers: { connection: 'close' } })
      .then(async response => `${response.status} ${await response.text()}`)
      .catch(String)
  }

  ready(): Promise<void> {
    return until(async () => {
      assert.equal(this.child.exitCode, null)
      return (await this.get('/ready')).startsWith('200')
    })
  }

  stop(signal: NodeJS.Signals): Promise<unknown> {
    this.child.kill(signal)
    return Promise.race([this.ended, delay(PATIENCE_MS, 'still running')])
  }
}

async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  const end = performance.now() + PATIENCE_MS
  while (!(await holds())) {
    assert(performance.now() < end, `Never true: ${holds}`)
    await delay(100)
  }
}

async function start(command: string): Promise<Program> {
  const server = new Program(command)
  await server.ready()
  return server
}

/** Watches the group. It holds no sessions, so only the servers can keep one alive. */
async function watch(options: ClusterOptions = { group: 'shop', secret }) {
  const channel = createChannel(options)
  const [joined, left] = [new Set<string>(), new Set<string>()]
  channel.on('memberAdded', ({ name }) => joined.add(name))
  channel.on('memberDisappeared', ({ name }, reason) => reason === 'left' && left.add(name))
  await channel.start()
  return { channel, joined, left }
}

type Group = Awaited<ReturnType<typeof watch>>

async function build(group: Group): Promise<void> {
  assert.equal(await new Program('npm run build').ended, 0)
  assert.equal(group.joined.size, 0, 'members during the build')
}

interface Visitor {
  login(server: Program): Promise<unknown>
  logout(server: Program): Promise<unknown>
  nameAt(server: Program): Promise<unknown>
  cookies(): Promise<{ name: string; value: string }[]>
}

async function openPage(): Promise<Page> {
  const browser = await launchChromium()
  const page = await browser.newPage({ httpCredentials: { username: 'admin', password: secret } })
  page.setDefaultTimeout(PATIENCE_MS)
  return page
}

function withForms(page: Page): Visitor {
  return {
    async login({ url }) {
      await page.goto(url, { waitUntil: 'networkidle' })
      await page.getByLabel('Name').fill('ann')
      await page.getByRole('button', { name: 'Log in' }).click()
      await page.getByRole('heading', { name: 'Hello ann' }).waitFor()
    },
    async logout({ url }) {
      await page.goto(url, { waitUntil: 'networkidle' })
      await page.getByRole('button', { name: 'Log out' }).click()
      await page.getByRole('heading', { name: 'Hello stranger' }).waitFor()
    },
    async nameAt({ url }) {
      await page.goto(url)
      return (await page.locator('h1').textContent())?.replace('Hello ', '')
    },
    cookies: () => page.context().cookies(),
  }
}

const greetedIn = (body: string): string | undefined => /hello\W+(\w+)/i.exec(body)?.[1]

async function withJson(): Promise<Visitor> {
  const client = await request.newContext({ failOnStatusCode: true, extraHTTPHeaders: { connection: 'close' } })
  return {
    login: ({ url }) => client.post(`${url}/login/ann`),
    logout: ({ url }) => client.post(`${url}/logout`),
    nameAt: async ({ url }) => greetedIn(await (await client.get(url)).text()),
    cookies: async () => (await client.storageState()).cookies,
  }
}

/** Logs in on one server, kills it, and logs out on the other, which it returns. */
async function failOver(command: string, visitor: Visitor): Promise<Program> {
  const one = await start(command)
  await visitor.login(one)
  const two = await start(command)
  // On a busy machine, a server can be ready before it has heard the other one's heartbeat.
  const cookie = async (): Promise<string> => (await visitor.cookies()).map(c => `${c.name}=${c.value}`).join('; ')
  const greeting = async (cookie: string): Promise<string | undefined> =>
    greetedIn(await (await fetch(two.url, { headers: { cookie, connection: 'close' } })).text())
  await until(async () => (await greeting(await cookie())) === 'ann')
  await visitor.logout(two)

  await visitor.login(one)
  await one.stop('SIGKILL')
  assert.equal(await visitor.nameAt(two), 'ann')
  const stolen = await cookie()
  await visitor.logout(two)
  assert.equal(await visitor.nameAt(two), 'stranger')
  assert.equal(await greeting(stolen), 'stranger')
  return two
}

async function stopsCleanly(server: Program, group: Group): Promise<void> {
  const before = group.left.size
  assert.equal(await server.stop('SIGTERM'), 0)
  await until(() => group.left.size > before)
  assert.doesNotMatch(server.output, /TRIBELINE_(SIGNALS|OPTIONS_CHANGED)/)
}

const saysDraining = (server: Program): Promise<void> =>
  until(async () => /^503 .*draining/.test(await server.get('/ready')))

/** Edits the file that calls `sharedCluster` under a development server. */
async function survivesEdits(command: string, file: string, page: Page, group: Group, edits = 3): Promise<void> {
  group.joined.clear()
  const server = await start(command)
  const [, member] = (await server.get('/edition')).split(' ')
  await page.context().clearCookies()
  // The scripts of a development server may reload the page while the form is filled in.
  await page.route('**/*', route => (route.request().resourceType() === 'script' ? route.abort() : route.continue()))
  await withForms(page).login(server)
  await page.goto('about:blank')
  for (let edition = 1; edition <= edits; edition++) {
    await until(async () => {
      if ((await server.get('/edition')) === `200 ${member} ${edition}`) return true
      // Again and again, because file watchers drop a change that follows another one closely.
      appendFileSync(file, `Object.assign(getCluster, { edition: ${edition} })\n`)
      return await delay(500, false)
    })
  }
  await until(() => group.joined.size > 0)
  assert.deepEqual([...group.joined], [member])
  assert.match(await (await page.request.get(server.url)).text(), /Hello ann/)
  assert.doesNotMatch(server.output, /TRIBELINE_OPTIONS_CHANGED/)
}

function edit(file: string, from: string, to: string): void {
  const text = readFileSync(file, 'utf8')
  assert(text.includes(from), `${file} lacks ${from}`)
  writeFileSync(file, text.replace(from, to))
}

/** What applications do beyond the example. It needs `rolling`, and an attribute `local` that is not replicated. */
async function nextInPractice(server: Program, page: Page): Promise<void> {
  const { url } = server
  const visitor = withForms(page)
  const client = page.request
  const textAt = async (path: string): Promise<string> => (await client.get(url + path)).text()
  const hasId = ({ 'set-cookie': cookies = '' }: Record<string, string>): boolean => cookies.includes('tribeline.sid=')

  await page.context().clearCookies()
  const begun = (await client.get(`${url}/steps?do=write`)).headers()
  assert(hasId(begun) && String(begun['cache-control']).includes('private'), 'a later call leaves the first cookie')
  const cookies = await visitor.cookies()
  await textAt('/steps?do=logout')
  await page.context().addCookies(cookies as never)
  await textAt('/steps?do=logout,write')
  assert.equal(await textAt('/steps'), 'written', 'a message after the logout of a session that had ended')

  await textAt('/steps?do=logout,login,logout')
  assert(!(await visitor.cookies()).some(({ name }) => name === 'tribeline.sid'), 'the last logout deletes the cookie')

  for (const steps of [';', 'write;', 'logout;', 'logout,write;', 'logout;write', 'logout,write;logout']) {
    await page.context().clearCookies()
    await textAt('/visits')
    const late = textAt(`/waits?do=${steps.replace(';', '&then=')}`)
    await until(() => server.output.includes(`waiting request began with ${steps}.`))
    await visitor.login(server)
    await fetch(`${url}/waits`, { method: 'POST' })
    assert.equal(await late, 'waited')
    assert.equal(await visitor.nameAt(server), 'ann', `after a late response with ${steps}`)
  }

  for (const path of ['/news', '/logo.txt', '/themed']) {
    const headers = (await client.get(url + path)).headers()
    assert.match(String(headers['cache-control']), /s-maxage|public/)
    assert(!hasId(headers), `${path} is for shared caches`)
  }
  assert(hasId((await client.get(url)).headers()), 'a page renews the cookie')

  let actions = 0
  page.on('request', request => request.method() === 'POST' && actions++)
  await page.goto(`${url}/effect`)
  await page.getByRole('heading', { name: 'ann' }).waitFor()
  await page.waitForLoadState('networkidle')
  assert.equal(actions, 1, 'calls of an action that only reads')

  assert.match(await textAt('/cached'), /^Error: .*unstable_cache/)
  assert.equal(await textAt('/local'), '1')
  await textAt('/')
  assert.equal(await textAt('/local'), '2')
  await until(async () => (await textAt('/later')) === 'stored')

  assert.equal(await textAt('/leave'), 'bye')
  const names = (await visitor.cookies()).map(({ name }) => name)
  assert.deepEqual([names.includes('theme'), names.includes('tribeline.sid')], [true, false])
}

/** A prerendered page, `unstable_cache` and 'use cache'. */
const PRICES = ['/price', '/price/data', '/price/directive']

const setPrice = (price: number): void => writeFileSync('.next/standalone/public/price.txt', String(price))

async function revalidate({ url }: Program, how: string): Promise<void> {
  assert((await fetch(`${url}/price/${how}`, { method: 'POST' })).ok)
}

/** Expects that the price 1 was revalidated before the first of these servers started. */
async function nextSharesTags(servers: Program[]): Promise<void> {
  const allShow = async (price: number): Promise<boolean> => {
    for (const server of servers)
      for (const path of PRICES) if (!(await server.get(path)).includes(`costs ${price}.`)) return false
    return true
  }
  let price = 1
  assert(await allShow(price), 'a new process drops the page of the build')
  for (const [index, server] of servers.entries()) {
    setPrice(price + 1)
    assert(await allShow(price++), 'the old price is cached')
    await revalidate(server, index % 2 === 0 ? 'expired' : 'stale')
    await until(() => allShow(price))
  }
}

/** As the manual says for this version. */
async function next15(): Promise<void> {
  renameSync('proxy.ts', 'middleware.ts')
  edit('middleware.ts', 'const proxy', 'const middleware')
  edit('middleware.ts', '{ matcher', "{ runtime: 'nodejs', matcher")
  const handlers = 'cacheHandlers: { default: useCache, remote: useCache }'
  edit('next.config.js', handlers, `experimental: { useCache: true, ${handlers} }`)
  edit('app/price/[kind]/route.js', '{ cacheTag', '{ unstable_cacheTag as cacheTag')
  // Its development server compiles slowly.
  await next('middleware.ts', 'webpack', 1)
}

const PROXY_THAT_WRITES = `session => {
  const way = new URL(request.url).searchParams.get('begin')
  if (way !== null) session.visits = 41
  return way === 'rewrite' ? NextResponse.rewrite(new URL('/visits', request.url)) : NextResponse.next()
}`

async function next(proxy = 'proxy.ts', bundler = 'turbopack', edits?: number): Promise<void> {
  edit(
    'next.config.js',
    'export default {',
    `import { ${bundler} } from './frugal.js'\nexport default { ...${bundler},`,
  )
  // Unlike `cacheComponents`, this allows 'use cache' beside the routes that set `dynamic`.
  edit('frugal.js', 'experimental: {', 'experimental: { useCache: true,')
  edit('session.ts', 'cluster: getCluster', 'cluster: getCluster, rolling: true')
  edit('session.ts', "group: 'shop'", "group: 'shop', sessions: { exclude: 'local' }")
  edit(proxy, '() => NextResponse.next()', PROXY_THAT_WRITES)
  process.env['SESSION_DIR'] = `${process.cwd()}-sessions`
  const group = await watch()
  await build(group)
  // The standalone server must have all that it needs.
  renameSync('node_modules', 'hidden')
  cpSync('public', '.next/standalone/public', { recursive: true })
  const page = await openPage()
  const visitor = withForms(page)
  const two = await failOver(scripts.start, visitor)
  const textAt = async ({ url }: Program, path: string): Promise<unknown> => (await page.goto(url + path))?.text()

  await nextInPractice(two, page)
  for (const path of ['/visits?begin=next', '/elsewhere?begin=rewrite']) {
    assert.equal(await (await fetch(two.url + path)).text(), '42', `x-middleware-* forwards a new session to ${path}`)
  }
  assert.match(await two.get('/prerendered'), /next build/)
  assert.match(String(await textAt(two, '/enter')), /Hello bob/)
  assert.equal((await page.goto(`${two.url}/writes`))?.status(), 500)
  await until(() => /SESSION_READ_ONLY/.test(two.output))
  assert.equal(await textAt(two, '/visits'), '1')

  setPrice(1)
  await revalidate(two, 'expired')
  const three = await start(scripts.start.replace('NEXT_MANUAL_SIG_HANDLE=true', ''))
  await until(() => three.output.includes('TRIBELINE_SIGNALS'))
  assert.equal(await two.get('/admin'), '401 ')
  await page.goto(`${two.url}/admin`)
  const [, member = ''] = (await three.get('/edition')).split(' ')
  await page.getByRole('row', { name: `${member} 10.99.0.1` }).waitFor()
  await page.locator('canvas').first().waitFor()
  await nextSharesTags([three, two])

  const slow = textAt(two, '/slow')
  await until(() => two.output.includes('slow request began'))
  // This callback runs for 3 s beyond the grace period.
  await two.get('/mail?ms=8000')
  await Promise.all([stopsCleanly(two, group), saysDraining(two)])
  assert.equal(await slow, 'finished')
  assert.equal(await textAt(three, '/visits'), '101')

  // The last server is killed, so only the folder has this login.
  await visitor.logout(three)
  await visitor.login(three)
  assert.equal(await three.get('/stored'), '200 short', 'the write has waited for the disk, and has no second copy')
  await three.stop('SIGKILL')
  const four = await start(scripts.start)
  assert.equal(await visitor.nameAt(four), 'ann', 'after a kill of all servers')
  await four.get('/mail?ms=3000')
  assert.equal(await four.stop('SIGINT'), 0)
  for (const { output } of [two, four]) assert.match(output, /mail sent while draining/)
  for (const { output } of [two, three, four]) assert.doesNotMatch(output, /TRIBELINE_DISK/)

  // The proxy is optional.
  rmSync(proxy)
  renameSync('hidden', 'node_modules')
  await survivesEdits(`${scripts.dev} --hostname 127.0.0.1`, 'session.ts', page, group, edits)
}

/** What applications do beyond the example. */
async function sveltekitInPractice({ url }: Program, major: number): Promise<void> {
  const stranger = () =>
    request.newContext({ baseURL: url, maxRedirects: 0, extraHTTPHeaders: { origin: url, accept: 'text/html' } })
  for (const path of ['/account', '/account/__data.json']) {
    for (const way of ['thrown', 'returned']) {
      const client = await stranger()
      const response = await client.get(`${path}?redirect=${way}`)
      const status = major === 2 && way === 'thrown' ? {} : { status: 303 }
      if (path === '/account') assert.equal(response.status(), 303)
      else assert.deepEqual(await response.json(), { type: 'redirect', ...status, location: '/shown' })
      assert.deepEqual(await (await client.get('/shown')).json(), { returnTo: way }, path)
    }
  }
  for (const end of ['logout', 'regenerate']) {
    const client = await stranger()
    const act = async (name: string): Promise<string> =>
      (await client.post(`/account?/${name}`, { form: { some: 'field' } })).text()
    await client.get('/cart')
    assert.match(await act('login'), /ann with tea/)
    assert.deepEqual(await (await client.get('/shown')).json(), {
      csrf: 'token',
      cart: 'tea',
      inner: 'ann',
      user: 'ann',
    })
    assert.match(await act(end), /stranger with nothing/)
  }
}

async function sveltekit(major = 3): Promise<void> {
  // The routes that the fixture adds have no types.
  edit('tsconfig.json', '"strict"', '"checkJs": false, "strict"')
  const hooks = 'src/hooks.server.ts'
  edit(hooks, 'export const { init, handle }', 'const sessions')
  appendFileSync(
    hooks,
    `import { sequence } from '@sveltejs/kit/hooks'
    // @ts-ignore
    import { guard } from './guard.js'
    export const { init } = sessions
    export const handle = sequence(sessions.handle, guard)\n`,
  )
  const group = await watch()
  await build(group)
  const page = await openPage()
  const server = await failOver(scripts.start, withForms(page))
  await sveltekitInPractice(server, major)
  await stopsCleanly(server, group)
  await survivesEdits(`${scripts.dev} --host 127.0.0.1 --port $PORT`, hooks, page, group)
}

/** With the import that the manual names for this version, and this version's configuration files. */
async function sveltekit2(): Promise<void> {
  edit('src/hooks.server.ts', '$app/env', '$app/environment')
  edit('vite.config.js', '{ adapter: adapter() }', '')
  writeFileSync(
    'svelte.config.js',
    "import adapter from '@sveltejs/adapter-node'\nexport default { kit: { adapter: adapter() } }",
  )
  const compilerOptions = { strict: true, skipLibCheck: true }
  writeFileSync('tsconfig.json', JSON.stringify({ extends: './.svelte-kit/tsconfig.json', compilerOptions }))
  await sveltekit(2)
}

async function nuxt(): Promise<void> {
  assert.equal(await new Program(scripts.build).ended, 0)
  const [one, two] = await Promise.all([start(scripts.start), start(scripts.start)])
  for (const server of [one, two]) await until(async () => (await server.get('/members')) === '200 1')
  const client = await request.newContext({ failOnStatusCode: true, extraHTTPHeaders: { connection: 'close' } })
  const visit = async ({ url }: Program, path = '/'): Promise<number> =>
    Number(/visit (\d+)/.exec(await (await client.get(url + path)).text())?.[1])
  assert.deepEqual([await visit(one), await visit(two), await visit(one, '/separate')], [1, 2, 3])
  await one.stop('SIGKILL')
  assert.equal(await visit(two), 4)
  assert.equal(await visit(two, '/cached'), 1, 'a cached handler must not get the session')
  const group = await watch()
  await until(() => group.joined.size > 0)
  await stopsCleanly(two, group)
}

async function nestjs(): Promise<void> {
  const group = await watch()
  assert.equal(await new Program('npm test -- --cacheDirectory .jest').ended, 0)
  await build(group)
  const server = await failOver(scripts.start, await withJson())
  await Promise.all([stopsCleanly(server, group), saysDraining(server)])
}

/** Its packages are ES modules, which Jest loads only with this flag. */
async function nestjs12(): Promise<void> {
  edit('package.json', '"test": "jest"', '"test": "node --experimental-vm-modules node_modules/jest/bin/jest.js"')
  await nestjs()
}

/** With the variable `CI`, srvx would ignore signals even without the option of the recipe. */
async function drainsWithSrvx(group: Group): Promise<void> {
  const server = await failOver(`-u CI ${scripts.start}`, await withJson())
  await Promise.all([stopsCleanly(server, group), saysDraining(server)])
}

async function h3(): Promise<void> {
  await drainsWithSrvx(await watch())
}

async function tanstack(): Promise<void> {
  const group = await watch()
  await build(group)
  await drainsWithSrvx(group)
}

/** Hono 5. The other tests run Hono 4. */
async function hono(): Promise<void> {
  const group = await watch()
  const server = await failOver(scripts.start, await withJson())
  for (const way of ['routed', 'same', 'copied']) assert.equal(await server.get(`/${way}/shares`), '200 true', way)
  await Promise.all([stopsCleanly(server, group), saysDraining(server)])
}

async function bun(): Promise<void> {
  const command = (options: ClusterOptions): string => `OPTIONS='${JSON.stringify(options)}' bun server.js`
  const refused = new Program(command({ secret }))
  assert.equal(await refused.ended, 1)
  assert.match(refused.output, /Option tls must be .*use `tls` here/)

  const file = (name: string): string =>
    fileURLToPath(new URL(`../../../test/fixtures/certificates/${name}`, import.meta.url))
  const tls = { key: file('member.key'), cert: file('member.crt'), ca: file('authority.crt') }
  for (const options of [
    { group: 'clear', secret: false as const },
    { group: 'encrypted', tls, secret },
  ]) {
    const [group, visitor] = [await watch(options), await withJson()]
    const server = await failOver(command(options), visitor)
    const inNode = await createCluster(options)
    await visitor.login(server)
    await until(() => [...inNode.sessions].some(({ principal }) => principal === 'ann'))
    await stopsCleanly(server, group)
    await Promise.all([inNode.leave(), group.channel.stop()])
  }
}

const checks = [next, next15, nuxt, sveltekit, sveltekit2, nestjs, nestjs12, tanstack, h3, hono, bun]
const check = checks.find(({ name }) => name === process.argv[2])
assert(check, 'There is no such example')
await check()
process.exit()
