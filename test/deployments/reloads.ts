/**
 * Deploys the README's first example on one host, with the files of examples/deployment: `reloads.js PM2 [PATTERN]`. PM2 is the
 * path of that program. It uses the default ports and multicast, so give it a network namespace of its own.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { blocksOf } from '../examples/manual-blocks.js'
import { until } from '../netns/host.js'
import { ask, Visitors } from './visitors.js'

const [pm2Program = 'pm2', pattern = ''] = process.argv.slice(2)
const root = fileURLToPath(new URL('../../../', import.meta.url))
const SITE = 'http://127.0.0.1:8080/'
const BATCH = 100
const LINES = blocksOf(root, 'README.md')[0]!.code
const VARIANTS = {
  delta: LINES,
  backup: LINES.replace("group: 'shop',", "group: 'shop', sessions: { manager: 'backup' },"),
}

/** The folder of an application, and its processes. */
class Project {
  readonly #folder = mkdtempSync(join(tmpdir(), 'reload-'))
  readonly #env = {
    ...process.env,
    PM2_HOME: join(this.#folder, 'pm2'),
    // Otherwise PM2 asks the internet for its latest version.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    CLUSTER_SECRET: 'a secret that all members share',
    SESSION_SECRET: 'a secret that signs the cookies',
  }
  readonly #children: ChildProcess[] = []
  #hasPm2 = false

  constructor(lines: string) {
    cpSync(`${root}examples/deployment`, this.#folder, { recursive: true })
    mkdirSync(join(this.#folder, 'node_modules'))
    symlinkSync(root, join(this.#folder, 'node_modules/tribeline'))
    symlinkSync(`${root}node_modules/express`, join(this.#folder, 'node_modules/express'))
    const program = `const app = require('express')()
      ${lines}
      app.get('/', (req, res) => {
        req.session.cart ??= 'x'.repeat(500)
        req.session.visits = (req.session.visits ?? 0) + 1
        res.send('visit ' + req.session.visits)
      })
      app.get('/members', async (req, res) => res.json(1 + (await cluster()).members.length))
      app.get('/idle/:verb/:batch', async ({ params: { verb, batch } }, res) => {
        const { sessions } = await cluster()
        const cart = 'x'.repeat(500)
        const ids = Array.from({ length: ${BATCH} }, (_, index) => 'idle-' + batch + '-' + index)
        const create = id => sessions.commit(sessions.create({ id, deferred: true, attributes: [['cart', cart], ['visits', 1]] }))
        const found = await Promise.all(ids.map(async id => {
          await (verb === 'create' ? create(id) : sessions.load?.(id))
          return sessions.find(id)?.get('cart') === cart
        }))
        res.json(found.filter(Boolean).length)
      })
      app.listen(8080)`
    writeFileSync(join(this.#folder, 'app.js'), program)
  }

  /** What the processes under PM2 have printed. */
  get log(): string {
    const folder = join(this.#env.PM2_HOME, 'logs')
    return this.#hasPm2 ? readdirSync(folder).reduce((all, file) => all + readFileSync(join(folder, file)), '') : ''
  }

  async pm2(...words: string[]): Promise<string> {
    this.#hasPm2 = true
    return (await promisify(execFile)(pm2Program, words, { cwd: this.#folder, env: this.#env })).stdout
  }

  node(words: readonly string[], env: Record<string, string> = {}): ChildProcess {
    const options = { cwd: this.#folder, env: { ...this.#env, ...env } }
    this.#children.push(spawn(process.execPath, words, { ...options, stdio: ['ignore', 'pipe', 'inherit'] }))
    return this.#children.at(-1)!
  }

  async end(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL')
    if (this.#hasPm2) await this.pm2('kill')
    rmSync(this.#folder, { recursive: true })
  }
}

async function loggedIn(members: number, count: number): Promise<Visitors> {
  await until('all members run', 60_000, async () => (await ask(`${SITE}members`)).text === String(members))
  const visitors = new Visitors(count, () => SITE)
  await visitors.visitAll()
  return visitors
}

/** Creates or finds sessions in batches. A request for each would take minutes. */
async function idleSessions(verb: 'create' | 'find', count: number): Promise<void> {
  for (let batch = 0; batch < count / BATCH; batch++)
    assert.equal((await ask(`${SITE}idle/${verb}/${batch}`)).text, String(BATCH))
}

async function survive(visitors: Visitors, reload: () => Promise<unknown>): Promise<void> {
  assert((await visitors.during(reload)) > 0)
  await visitors.visitAll()
  assert.deepEqual(visitors.failures, [])
}

async function reloadByPm2(project: Project, target: string): Promise<void> {
  const pids = async (): Promise<string[]> => (await project.pm2('pid', 'shop')).trim().split('\n')
  const before = await pids()
  await project.pm2('reload', target)
  assert.equal(new Set([...before, ...(await pids())]).size, 2 * before.length)
}

async function scenario(title: string, lines: string, run: (project: Project) => Promise<unknown>): Promise<void> {
  if (!new RegExp(pattern).test(title)) return
  const project = new Project(lines)
  const startMs = performance.now()
  try {
    await run(project)
    console.log(`ok: ${title} (${Math.round((performance.now() - startMs) / 1_000)} s)`)
  } catch (error) {
    console.log(`FAILED: ${title}`, error, project.log)
    process.exitCode = 1
  }
  await project.end()
}

assert.notEqual(VARIANTS.backup, LINES)
for (const [manager, lines] of Object.entries(VARIANTS)) {
  for (const instances of [1, 4]) {
    await scenario(`${manager}: PM2's defaults, ${instances} instances, 1,000 sessions`, lines, async project => {
      await project.pm2('start', 'app.js', '--name', 'shop', '-i', String(instances))
      await survive(await loggedIn(instances, 1_000), () => reloadByPm2(project, 'shop'))
      await until('a warning', 10_000, async () => /TRIBELINE_PM2.*kill_timeout of 1600/.test(project.log))
    })
  }

  await scenario(`${manager}: ecosystem.config.cjs, 20,000 sessions, a busy loop`, lines, async project => {
    await project.pm2('start', 'ecosystem.config.cjs')
    const visitors = await loggedIn(4, 1_000)
    await idleSessions('create', 19_000)
    const busy = project.node(['-e', 'while (performance.now() < 180_000);'])
    await survive(visitors, () => reloadByPm2(project, 'ecosystem.config.cjs').finally(() => busy.kill()))
    await idleSessions('find', 19_000)
    assert.doesNotMatch(project.log, /TRIBELINE_(PM2|DATA_LOST|MEMBER_DIED)/)
  })

  await scenario(`${manager}: node:cluster`, lines, async project => {
    const primary = project.node(['primary.mjs', 'app.js', '2'])
    await survive(await loggedIn(2, 1_000), () => {
      primary.kill('SIGHUP')
      return once(primary.stdout!, 'data')
    })
    primary.kill('SIGINT')
    assert.deepEqual(await once(primary, 'exit'), [0, null])
  })
}

for (const [risk, flags] of [
  [/fork mode/, []],
  [/Nothing handles SIGINT/, ['-i', '1']],
] as const) {
  await scenario(`a warning under PM2: ${risk.source}`, LINES.replace(/.*drainOnSignal.*/, ''), async project => {
    await project.pm2('start', 'app.js', ...flags)
    await until('a warning', 30_000, async () => risk.test(project.log))
  })
}

for (const ports of [['8080'], ['8080', '8081']]) {
  await scenario(`single host: ${ports.length} processes stop at once`, LINES, async project => {
    let turn = 0
    const visitors = new Visitors(1_000, () => `http://127.0.0.1:${ports[turn++ % ports.length]}/`)
    for (let life = 0; life < 2; life++) {
      const servers = ports.map(PORT => project.node(['single-host.mjs'], { PORT, STATE_DIRECTORY: 'state' }))
      for (const port of ports)
        await until('ready', 60_000, async () => (await ask(`http://127.0.0.1:${port}/ready`)).status === 200)
      await visitors.visitAll()
      for (const server of servers) server.kill('SIGTERM')
      for (const end of await Promise.all(servers.map(server => once(server, 'exit')))) assert.deepEqual(end, [0, null])
    }
  })
}
