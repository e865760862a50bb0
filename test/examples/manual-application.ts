/** Puts the blocks of several pages into one application, as a reader would. It is compiled, tested, and run as two members. */

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { io, type Socket } from 'socket.io-client'
import { TYPED_SERVER } from './manual-blocks.js'

type CodeOf = (name: string) => string

const FOLDER = 'application'
const COMPILERS = ['typescript', 'ts7']
const TOKEN = randomUUID()
/** The blocks in their order. The first has the cluster with `persist`. */
export const APPLICATION_BLOCKS: readonly string[] = [
  'watch-mode',
  TYPED_SERVER,
  'express-rate-limit',
  'list-devices',
  'password-change',
  'remember-me',
  'cache-program',
  'cache-tokens',
  'socket-io-adapter',
  'leader-job',
  'metrics-route',
  'recipe-queue',
]
/** What a page repeats so that it runs by itself. A reader has these lines once. */
const SETUP = /^(const (cluster|sessions|app|server) =|app\.use\(sessions\)|cluster\.drainOnSignal\(\))/
/** The functions that the pages leave to the reader, and routes that show what the blocks have done. */
const OWN_CODE = `
const authenticate = async (form?: Record<string, string>) => (form?.password === 'right' ? form.user : undefined)
const changePassword = async (user: string, form?: Record<string, string>) => form?.password === 'right'
async function makeReport({ ms }: { ms: number }) {
  console.log('report of', ms)
  return await new Promise(resolve => setTimeout(resolve, ms, process.pid))
}
app.post('/administrator', async (req, res) => res.json(await sessionOf(req).login('root', { roles: ['admin'] }).then(() => true)))
app.get('/api/page', async (req, res) => res.json({ page: await homePage(), queries }))
app.post('/reports/:ms', async (req, res) => res.json((await queue.add(req.params.ms, { ms: Number(req.params.ms) })).id))
app.get('/reports/:ms', async (req, res) => res.json((await reports.get(req.params.ms)) ?? null))
app.get('/schedulers', async (req, res) => res.json((await queue.getJobSchedulers()).map(({ key }) => key)))
console.log('started')
export { cluster, server }
`

/** Joins blocks. Each name is imported once, and each line of {@link SETUP} stands once. */
function composed(blocks: readonly string[]): string {
  const seen = new Set<string>()
  const isFirst = (key: string): boolean => !seen.has(key) && Boolean(seen.add(key))
  const lines = blocks.join('').split('\n')
  return lines
    .flatMap(line => {
      const [, type = '', first, names, from] =
        /^import (type )?(\w+)?(?:, )?(?:\{ (.*) \})? from (.*)/.exec(line) ?? []
      if (from === undefined) {
        const setup = SETUP.exec(line)?.[0]
        return setup === undefined || isFirst(setup) ? line : []
      }
      const all = [...(first ? [`default as ${first}`] : []), ...(names?.split(', ') ?? [])]
      return all.filter(isFirst).map(name => `import ${type}{ ${name} } from ${from}`)
    })
    .join('\n')
}

function replaced(code: string, part: string, replacement: string): string {
  assert(code.includes(part), `The blocks have no ${part}`)
  return code.replace(part, replacement)
}

/** Runs a command that must exit by itself, with code 0 and nothing on stderr. */
function outputOf(command: string): string {
  const options = { cwd: FOLDER, encoding: 'utf8', timeout: 300_000, killSignal: 'SIGKILL' } as const
  const { status, stdout, stderr } = spawnSync('bash', ['-c', command], options)
  assert.deepEqual({ status, stderr }, { status: 0, stderr: '' }, `${command}\n${stdout}${stderr}`)
  return stdout
}

async function until(what: string, isTrue: () => unknown): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await isTrue())) {
    assert(performance.now() < endMs, `Waited in vain until ${what}`)
    await delay(50)
  }
}

/** A process of the application. */
class Member {
  readonly url: string
  readonly #child
  readonly #closed: Promise<unknown[]>
  stdout = ''
  #stderr = ''

  private constructor(port: number) {
    this.url = `http://localhost:${port}`
    // Only the first member has a token for the metrics.
    const env = {
      ...process.env,
      PORT: String(port),
      SESSION_DIR: 'data',
      METRICS_TOKEN: port === 8_080 ? TOKEN : undefined,
    }
    this.#child = spawn(process.execPath, ['server.mjs'], { cwd: FOLDER, env })
    this.#closed = once(this.#child, 'close')
    this.#child.stdout.on('data', data => (this.stdout += data))
    this.#child.stderr.on('data', data => (this.#stderr += data))
  }

  static async start(port: number): Promise<Member> {
    const member = new Member(port)
    await until('a member has started', () => {
      assert.equal(member.#stderr, '')
      return member.stdout.includes('\nstarted\n')
    })
    return member
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** The logger is `console`, so its warnings are on stderr too. */
  async stop(): Promise<void> {
    this.#child.kill('SIGTERM')
    const [code] = await this.#closed
    assert.deepEqual({ code, stderr: this.#stderr }, { code: 0, stderr: '' })
    assert.match(this.stdout, /TRIBELINE_DRAIN_FINISHED/)
  }
}

/** Keeps its cookies. */
class Browser {
  readonly #cookies = new Map<string, string>()

  get cookie(): string {
    return [...this.#cookies.values()].join('; ')
  }

  /** With a form, the request is a POST. */
  async ask({ url }: Member, path: string, form?: Record<string, string>): Promise<Response> {
    const post = form && { method: 'POST', body: new URLSearchParams(form) }
    const response = await fetch(url + path, { headers: { cookie: this.cookie }, ...post })
    for (const [pair = ''] of response.headers.getSetCookie().map(line => line.split(';')))
      this.#cookies.set(pair.replace(/=.*/, ''), pair)
    return response
  }

  async status(member: Member, path: string, form?: Record<string, string>): Promise<number> {
    return (await this.ask(member, path, form)).status
  }

  async connect({ url }: Member): Promise<Socket> {
    const socket = io(url, { transports: ['websocket'], extraHeaders: { cookie: this.cookie }, reconnection: false })
    await until('a socket has connected', () => socket.connected)
    return socket
  }
}

const ANN = { user: 'ann', password: 'right' }
const jsonOf = async (member: Member, path: string): Promise<unknown> => await (await fetch(member.url + path)).json()

async function tryLogins(one: Member, two: Member): Promise<void> {
  const [laptop, phone] = [new Browser(), new Browser()]
  assert.equal(await laptop.status(one, '/login', { ...ANN, password: 'wrong' }), 401)
  assert.equal(await laptop.status(two, '/devices'), 401)
  await laptop.ask(one, '/administrator', {})
  assert.equal(await laptop.status(two, '/admin/api/report'), 200)
  const cookieAfter = async (browser: Browser, form: Record<string, string>): Promise<string> =>
    (await browser.ask(one, '/login', form)).headers.getSetCookie().find(line => line.startsWith('connect.sid=')) ?? ''
  const [, expires = ''] = /Expires=([^;]+)/.exec(await cookieAfter(phone, { ...ANN, remember: 'on' })) ?? []
  assert.equal(Math.round((Date.parse(expires) - Date.now()) / 86_400_000), 14)
  assert.match(await cookieAfter(laptop, ANN), /^connect\.sid=(?!.*Expires)/)
  assert.equal(await laptop.status(two, '/admin/api/report'), 403, 'the next user is no administrator')

  const devices = await (await laptop.ask(two, '/devices')).text()
  assert.equal(JSON.parse(devices).length, 2)
  const [, id = ''] = /connect\.sid=s:([^.]+)/.exec(decodeURIComponent(laptop.cookie)) ?? []
  assert(!devices.includes(id), 'the list has no session id')

  const socket = await phone.connect(two)
  const news: string[] = []
  socket.on('news', text => news.push(text))
  await laptop.ask(one, '/notify', {})
  await until('the event has arrived', () => news.join() === 'hello')

  const longestIdleMs = async (): Promise<number> =>
    Math.max(...((await (await laptop.ask(two, '/devices')).json()) as { idleMs: number }[]).map(one => one.idleMs))
  await until('the phone is idle', async () => (await longestIdleMs()) > 2_000)
  await until('an event has extended its session', async () => socket.emit('typing') && (await longestIdleMs()) < 1_000)

  const stolen = laptop.cookie
  assert.equal(await laptop.status(one, '/password', { password: 'wrong' }), 401)
  assert.equal(await laptop.status(one, '/password', { password: 'right' }), 200)
  await until('`endAll` has disconnected the socket', () => socket.disconnected)
  assert.equal(await phone.status(two, '/devices'), 401)
  assert.equal((await fetch(`${two.url}/devices`, { headers: { cookie: stolen } })).status, 401)
  assert.equal(await laptop.status(two, '/devices'), 200)
  await laptop.ask(two, '/logout', {})
  assert.equal(await laptop.status(one, '/devices'), 401)
}

async function tryLoginLimit(one: Member, two: Member): Promise<void> {
  const statuses: number[] = []
  for (const password of [...Array(7).fill('right'), ...Array(6).fill('wrong'), 'right']) {
    statuses.push(await new Browser().status(statuses.length % 2 ? one : two, '/login', { user: 'bob', password }))
    // The limiter takes a hit back after the response.
    await delay(200)
  }
  assert.deepEqual(statuses, [...Array(7).fill(200), ...Array(5).fill(401), 429, 429])
}

async function tryMetrics(withToken: Member, without: Member): Promise<void> {
  const ask = ({ url }: Member, authorization?: string, path = '/metrics?scope=cluster'): Promise<Response> =>
    fetch(url + path, { headers: authorization === undefined ? {} : { authorization } })
  assert.match(await (await ask(withToken, `Bearer ${TOKEN}`)).text(), /^tribeline_cluster_members_answering 2$/m)
  for (const member of [withToken, without])
    for (const header of [undefined, 'Bearer', 'Bearer undefined'])
      assert.equal((await ask(member, header)).status, 403)
  assert.equal((await ask(withToken, `Bearer ${TOKEN}`, '/metrics/api/report')).status, 404)
  assert.equal((await ask(withToken, `Bearer ${TOKEN}`, '/admin/api/report')).status, 403)
}

/** Stops the member that runs a job of `ms`. Returns that member, the other one, and the pid of the one that has stored the result. */
async function stopDuringJob(members: readonly Member[], ms: number): Promise<[Member, Member, unknown]> {
  await new Browser().ask(members[0]!, `/reports/${ms}`, {})
  const hasJob = ({ stdout }: Member): boolean => stdout.includes(`report of ${ms}\n`)
  await until('the job has begun', () => members.some(hasJob))
  const [busy, other] = [members.find(hasJob)!, members.find(member => !hasJob(member))!]
  await busy.stop()
  await until('the result is stored', () => jsonOf(other, `/reports/${ms}`))
  return [busy, other, await jsonOf(other, `/reports/${ms}`)]
}

async function tryMembers(): Promise<void> {
  const one = await Member.start(8_080)
  const two = await Member.start(8_081)
  await tryLogins(one, two)
  await tryLoginLimit(one, two)
  await tryMetrics(one, two)
  assert.deepEqual(await jsonOf(two, '/api/page'), { page: 'page from query 1', queries: 0 })
  assert.equal((await fetch(`${one.url}/api/page`)).headers.get('x-ratelimit-limit'), '100')
  assert.deepEqual(await jsonOf(one, '/schedulers'), ['nightly'])
  await until('the first member runs the scheduled job', () => one.stdout.includes('scheduled job'))
  assert.doesNotMatch(two.stdout, /scheduled job/)

  const browser = new Browser()
  await browser.ask(one, '/login', ANN)
  const sockets = [await browser.connect(one), await browser.connect(two)]
  const [stopped, other, pid] = await stopDuringJob([one, two], 1_000)
  assert.equal(pid, stopped.pid, 'a job that ends within the grace period is not repeated')
  await until('the other member runs the scheduled job', () => other.stdout.includes('scheduled job'))
  const restarted = await Member.start(Number(new URL(stopped.url).port))
  const [slow, last, lastPid] = await stopDuringJob([restarted, other], 9_000)
  assert.equal(lastPid, slow.pid, 'the shutdown waits for a longer job')
  assert.equal(await browser.status(last, '/devices'), 200)
  const guess = (): Promise<number> => browser.status(last, '/login', { user: randomUUID(), password: 'wrong' })
  await until('one address cannot try any number of accounts', async () => (await guess()) === 429)
  await last.stop()
  await until('the sockets are closed', () => sockets.every(({ disconnected }) => disconnected))
}

/** `codeOf` returns the code of a block. The environment names the database and the secret. */
export async function tryApplication(codeOf: CodeOf): Promise<void> {
  let program = composed(APPLICATION_BLOCKS.map(codeOf))
  // These changes only make the log and the scheduled job visible.
  program = replaced(program, "group: 'shop',", '$& logger: console,')
  program = replaced(program, 'sendReport = () => {}', "sendReport = () => console.log('scheduled job')")
  program = replaced(program, 'sendReport(), 60_000', 'sendReport(), 500')
  rmSync(FOLDER, { recursive: true, force: true })
  mkdirSync(FOLDER)
  writeFileSync(`${FOLDER}/server.mts`, program + OWN_CODE)
  writeFileSync(`${FOLDER}/server.test.mts`, codeOf('test-route'))
  for (const compiler of COMPILERS) {
    const tsc = `node ../node_modules/${compiler}/bin/tsc`
    outputOf(`rm -f tsconfig.json *.d.mts && ${tsc} --init && ${tsc}`)
  }
  // The application has a folder, which the page's command must unset. Newer releases of Node would also run the sources.
  const command = replaced(codeOf('test-command'), '--test', '--test *.test.mjs')
  const report = outputOf(
    `export SESSION_DIR=data; cp server.test.mjs second.test.mjs; ${command}\ntest $? = 0 -a ! -e data`,
  )
  assert.match(report, /pass 2$/m)
  assert.doesNotMatch(report, /Warning/)
  await tryMembers()
  console.log('PASS the blocks as one application')
}
