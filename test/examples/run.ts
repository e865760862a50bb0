import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '../../examples/demo/free-port.js'

const PATIENCE_MS = 30_000

/** A request to the first (0) or the second (1) server of an example, and the answer that must come. */
type Step = readonly [server: 0 | 1, path: string, answer: RegExp]

interface Servers {
  /** The first argument of each server. Default: `node1` and `node2`. */
  readonly names?: readonly string[]
  readonly steps: readonly Step[]
  /** What follows the steps. `killFirst` ends the first server with SIGKILL. */
  readonly more?: (urls: readonly string[], killFirst: () => void) => Promise<void>
}

const COUNTER: Servers = {
  steps: [
    [0, '/', /^node1: visit 1$/],
    [1, '/', /^node2: visit 2$/],
    [0, '/', /^node1: visit 3$/],
    [1, '/ready', /./],
    [1, '/logout', /^bye$/],
    [0, '/', /^node1: visit 1$/],
  ],
}

/** A pattern is what a program prints before it ends by itself. */
const EXAMPLES: Readonly<Record<string, Servers | RegExp>> = {
  'channel.mjs': /left says hello\nmet: applied by 1 of 1\nright replies 42\nright is gone: left/,
  'custom-interceptor.mjs': /right received [1-9]\d* bytes from left/,
  'express-users.mjs': {
    steps: [
      [0, '/', /^node1: not logged in$/],
      [0, '/login/ann', /^node1: hello ann$/],
      [1, '/', /^node2: ann, 1 logins$/],
      [0, '/end-all/ann', /^node1: ann is logged out everywhere$/],
      [1, '/', /^node2: not logged in$/],
    ],
  },
  'container.mjs': COUNTER,
  'encrypted.mjs': /right reads 120\nthe stranger reads undefined/,
  'express.mjs': COUNTER,
  'fastify.mjs': COUNTER,
  'hono.mjs': COUNTER,
  'koa.mjs': COUNTER,
  'live-logout.mjs': {
    steps: [
      [1, '/events', /^node2: log in first$/],
      [0, '/login/ann', /^node1: hello ann$/],
      // The answer ends when the session does, which the first event causes.
      [1, '/events', /^data: node2: ann is logged in\n\nevent: end\ndata: \w+$/],
    ],
  },
  'opentelemetry.mjs': {
    steps: [
      [0, '/', /^node1: visit 1$/],
      [1, '/', /^node2: visit 2$/],
      [1, '/', /^node2: visit 3$/],
      [1, '/spans', /^(GET\n(.*tribeline\.wait .*\n)?.*session\.load .*\n.*session\.commit .*"met"\}\n?){2}$/],
      [1, '/login', /^hello ann$/],
      [1, '/spans', /^GET\n(.*\n)* {2}tribeline\.wait .*"confirmation"/],
      [1, '/price', /^250$/],
      [
        1,
        '/spans',
        /^GET\n.*counters\.exact .*"hits".*\n.*keyv .*"miss".*\n.*rpc\.request .*"complete".*\n.*keyv .*"set".*$/,
      ],
    ],
  },
  'replicated-map.mjs': /written: met\nright reads 120/,
  'scheduled-job.mjs': {
    names: ['node1', 'node2', 'node3'],
    steps: [],
    async more([, , third], killFirst) {
      await answers(third, /^last run: node1/)
      killFirst()
      await answers(third, /^last run: node2/)
    },
  },
  'socket-io.mjs': {
    steps: [],
    async more([first, second], killFirst) {
      const url = `${second}/socket.io/?EIO=4&transport=polling`
      const connection = `${url}&sid=${JSON.parse((await answers(url, /sid/)).slice(1)).sid}`
      await fetch(connection, { method: 'POST', body: '40' })
      await answers(first, /^node1: 2 servers, 1 clients/)
      await answers(connection, /"hello","node1".*bAQ==/)
      killFirst()
      await answers(second, /^node2: 1 servers, 1 clients/)
    },
  },
  'two-applications.mjs': {
    names: ['shop', 'forum'],
    steps: [
      [0, '/login/ann', /^shop: hello ann$/],
      [0, '/', /^shop: ann, visit 1$/],
      [1, '/', /^forum: ann, visit 1$/],
      [0, '/', /^shop: ann, visit 2$/],
    ],
  },
  'two-members.mjs': /left sees right\nwritten: met, on 1 other member\(s\)\nright reads Ada/,
}

/** Asks until the answer matches. */
async function answers(url: string | undefined, pattern: RegExp): Promise<string> {
  const signal = AbortSignal.timeout(PATIENCE_MS)
  for (;;) {
    const text = await (await fetch(url ?? '', { signal })).text()
    if (pattern.test(text)) return text
    await delay(100)
  }
}

/** A client with cookies, as `curl -c jar -b jar` is. */
class Browser {
  readonly #cookies = new Map<string, string>()

  /** @param heard Called with the text so far whenever more of the answer arrives. */
  async ask(url: string, init: RequestInit = {}, heard?: (text: string) => void): Promise<string> {
    const cookie = [...this.#cookies].map(([name, value]) => `${name}=${value}`).join('; ')
    const response = await fetch(url, { ...init, headers: { cookie }, signal: AbortSignal.timeout(PATIENCE_MS) })
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(line) ?? []
      this.#cookies.set(name, value)
    }
    let text = ''
    const decoder = new TextDecoder()
    for await (const chunk of response.body ?? []) {
      text += decoder.decode(chunk, { stream: true })
      heard?.(text)
    }
    return text.trim()
  }
}

/** The warnings of the example that is running, except those that report an incident which this program has caused. */
const warnings: string[] = []
const incidents: RegExp[] = []

function noteWarning(line: string): void {
  if (line.includes('Warning: ') && !incidents.some(codes => codes.test(line))) warnings.push(line)
}

function kill(child: ChildProcess | undefined): void {
  incidents.push(/TRIBELINE_(MEMBER_DIED|LAST_PEER_LOST|SOCKET_IO)/)
  child?.kill('SIGKILL')
}

/** What a container gets from outside. */
const CONTAINER = {
  CLUSTER_SECRET: 'a secret for this check',
  CLUSTER_DNS: 'localhost:4000',
  CLUSTER_ADDRESS: '127.0.0.1',
}

/** Starts a file with Node. `said` resolves when its output matches a pattern, and rejects if the program ends before. */
function start(
  file: string,
  args: readonly string[] = [],
  more: NodeJS.ProcessEnv = {},
): { child: ChildProcess; said: (pattern: RegExp) => Promise<void> } {
  const env = { ...process.env, ...CONTAINER, ...more }
  const child = spawn(process.execPath, [file, ...args], { cwd: dirname(file), env, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text: Buffer) => (output += text))
  createInterface({ input: child.stderr }).on('line', noteWarning)
  const said = async (pattern: RegExp): Promise<void> => {
    for (const deadline = Date.now() + PATIENCE_MS; !pattern.test(output); await delay(20)) {
      const isOver = child.exitCode !== null && child.stdout.readableEnded && child.stderr.readableEnded
      if ((isOver || Date.now() > deadline) && !pattern.test(output)) {
        throw new Error(`It should print ${pattern}, and printed:\n${output}`)
      }
    }
  }
  return { child, said }
}

async function endOf(child: ChildProcess): Promise<void> {
  if (child.exitCode === null && child.signalCode === null) {
    await once(child, 'exit', { signal: AbortSignal.timeout(PATIENCE_MS) })
  }
  if (child.exitCode !== 0) throw new Error(`It ended with ${child.signalCode ?? child.exitCode}`)
}

async function runProgram(file: string, output: RegExp): Promise<void> {
  const { child, said } = start(file)
  try {
    await said(output)
    await endOf(child)
  } finally {
    child.kill('SIGKILL')
  }
}

async function runServers(file: string, { names = ['node1', 'node2'], steps, more }: Servers): Promise<void> {
  const children: ChildProcess[] = []
  const urls: string[] = []
  try {
    for (const name of names) {
      const port = await freePort()
      const { child, said } = start(file, [name, String(port)])
      children.push(child)
      urls.push(`http://localhost:${port}`)
      await said(new RegExp(`${name}: http://`))
    }
    const browser = new Browser()
    for (const [server, path, expected] of steps) {
      let logout: Promise<unknown> | undefined
      let answer = await browser.ask(`${urls[server]}${path}`, {}, text => {
        if (text.includes('is logged in')) logout ??= fetch(`${urls[0]}/end-all/ann`)
      })
      await logout
      // On a busy machine, a request can wait in the queue between any two spans.
      answer = answer.replace(/\n.*tribeline\.wait .*"queue"\}/g, '')
      if (!expected.test(answer)) throw new Error(`${path} should answer ${expected}, and answered: ${answer}`)
    }
    await more?.(urls, () => kill(children.shift()))
    // All servers stop together, so their sessions are really lost.
    incidents.push(/TRIBELINE_DATA_LOST/)
    for (const child of children) child.kill('SIGINT')
    for (const child of children) await endOf(child)
  } finally {
    for (const child of children) child.kill('SIGKILL')
  }
}

/** @throws if more than 5 lines of the application are there because of this package, or one of them has no mark */
function checkChangedLines(app: string): void {
  const code = ['app.js', 'bin/www', 'routes/index.js'].map(file => readFileSync(join(app, file), 'utf8')).join('')
  const changed = code
    .split('\n')
    .filter(line => !line.startsWith(' *') && /tribeline|cluster|CHANGED|ADDED/i.test(line))
  assert.ok(changed.length <= 5 && changed.every(line => /\/\/ (CHANGED|ADDED)/.test(line)), changed.join('\n'))
}

/** A login with Passport survives the kill of its server, and the command `logout` ends it. */
async function runGenerated(app: string): Promise<void> {
  checkChangedLines(app)
  const root = dirname(createRequire(resolve(app)).resolve('tribeline/package.json'))
  // In the repository, the application's own package.json hides the package.
  const modules = mkdtempSync(join(tmpdir(), 'examples-'))
  symlinkSync(root, join(modules, 'tribeline'))
  const children: ChildProcess[] = []
  const serve = async (): Promise<string> => {
    const PORT = String(await freePort())
    const { child, said } = start(join(app, 'bin/www'), [], { PORT, SESSION_SECRET: 'for cookies', NODE_PATH: modules })
    children.push(child)
    await said(/http:\/\//)
    const url = `http://localhost:${PORT}`
    // The server listens before it has joined. A request waits for that.
    assert.equal(await new Browser().ask(url), 'not logged in')
    return url
  }
  try {
    const browser = new Browser()
    const [first, second] = [await serve(), await serve()]
    const body = new URLSearchParams({ username: 'ann', password: 'tea' })
    assert.equal(await browser.ask(`${first}/login`, { method: 'POST', body }), 'hello ann')
    kill(children[0])
    assert.equal(await browser.ask(second), 'ann is logged in')
    const { child, said } = start(join(root, 'dist/esm/cli.js'), ['logout', 'ann', '--group', 'shop'])
    children.push(child)
    await said(/ann is logged out of 1 session/)
    await endOf(child)
    assert.equal(await browser.ask(second), 'not logged in')
  } finally {
    for (const child of children) child.kill('SIGKILL')
    rmSync(modules, { recursive: true })
  }
}

/** @throws if the line "Install: npm install …" does not name exactly the packages that the example needs */
function checkInstallLine(file: string): void {
  const text = readFileSync(file, 'utf8')
  const named =
    /^ \* Install: npm install (.+)$/m.exec(text)?.[1]?.replace('./tribeline-*.tgz', 'tribeline').split(' ') ?? []
  const imports = [...text.matchAll(/(?:^import .* from |await import\()'((?:@[^/']+\/)?[^/']+)/gm)].map(
    ([, name = '']) => name,
  )
  const needed = new Set(imports.filter(name => !name.startsWith('node:')))
  if (text.includes(' persist: ')) needed.add('classic-level')
  if (named.length !== needed.size || !named.every(name => needed.has(name))) {
    throw new Error(`Its first lines should say: npm install ${[...needed].join(' ')}`)
  }
}

/** Runs every example in a folder and checks its answers. */
async function main(folder: string): Promise<void> {
  const unknown = readdirSync(folder).filter(file => file.endsWith('.mjs') && !(file in EXAMPLES))
  if (unknown.length > 0) throw new Error(`test/examples/run.ts does not know how to try ${unknown.join(', ')}`)
  for (const [name, expected] of Object.entries(EXAMPLES)) {
    await report(folder, name, file => {
      checkInstallLine(file)
      return expected instanceof RegExp ? runProgram(file, expected) : runServers(file, expected)
    })
  }
  await report(folder, 'express-generator', runGenerated)
}

async function report(folder: string, name: string, run: (path: string) => Promise<void>): Promise<void> {
  try {
    warnings.length = incidents.length = 0
    await run(join(folder, name))
    assert.deepEqual(warnings, [])
    console.log(`PASS ${name}`)
  } catch (error) {
    console.log(`FAIL ${name}: ${error instanceof Error ? error.message : error}`)
    process.exitCode = 1
  }
}

await main(process.argv[2] ?? fileURLToPath(new URL('../../../examples', import.meta.url)))
