/**
 * Deploys the README's first example on one host, with the files of examples/deployment: `reloads.js PM2 [PATTERN]`. PM2 is the
 * path of that program, installed beside bullmq and pg. It uses the default ports and multicast, so give it a network namespace.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { PostgresProcess } from '../../bench/harness/postgres-process.js'
import { codeOf } from '../examples/manual-blocks.js'
import { until } from '../netns/host.js'
import { ask, Visitors } from './visitors.js'

const [pm2Program = 'pm2', pattern = ''] = process.argv.slice(2)
const root = fileURLToPath(new URL('../../../', import.meta.url))
const SITE = 'http://127.0.0.1:8080/'
const BATCH = 100
const LINES = codeOf('readme-change', root)
const COMMON_JS = codeOf('express-commonjs', root)
const VARIANTS = {
  delta: LINES,
  backup: LINES.replace("group: 'shop',", "group: 'shop', sessions: { manager: 'backup' },"),
}
/** The manual's line with which an ES module that fails to load ends its process under PM2. */
const [EXITING] = /process\.on\('unhandledRejection'[^`]*/.exec(
  readFileSync(`${root}lib/docs/operations/deployment.md`, 'utf8'),
)!
const PERSISTING = `${EXITING}\n${LINES.replace("group: 'shop',", "group: 'shop', persist: process.env.SESSION_DIR,")}`

/** The folder of an application, and its processes. */
class Project {
  readonly #folder = mkdtempSync(join(tmpdir(), 'reload-'))
  readonly #env = {
    ...process.env,
    PM2_HOME: join(this.#folder, 'pm2'),
    // Otherwise PM2 asks the internet for its latest version.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    SESSION_DIR: join(this.#folder, 'sessions'),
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
    for (const name of ['bullmq', 'pg'])
      symlinkSync(join(pm2Program, '../..', name), join(this.#folder, 'node_modules', name))
    this.release(lines)
  }

  /** Writes the application that new processes run. */
  release(lines: string): void {
    const isModule = lines !== COMMON_JS
    const program = `${isModule ? "import express from 'express'" : "const express = require('express')"}
      const app = express()
      ${lines}
      const joined = async () => ${isModule ? 'cluster' : 'cluster()'}
      app.get('/', (req, res) => {
        req.session.cart ??= 'x'.repeat(500)
        req.session.visits = (req.session.visits ?? 0) + 1
        res.send('visit ' + req.session.visits)
      })
      app.get('/logout', (req, res) => req.session.destroy(() => res.send('bye')))
      app.get('/crash', () => setImmediate(() => { throw new Error('a bug in a handler') }))
      app.get('/mark/:text', (req, res) => res.send(req.session.mark = req.params.text + process.pid))
      app.get('/members', async (req, res) => res.json(1 + (await joined()).members.length))
      app.get('/idle/:verb/:batch', async ({ params: { verb, batch } }, res) => {
        const { sessions } = await joined()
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
    writeFileSync(join(this.#folder, 'package.json'), JSON.stringify({ type: isModule ? 'module' : 'commonjs' }))
    writeFileSync(join(this.#folder, 'app.js'), program)
  }

  /** Overrides settings of ecosystem.config.cjs. */
  configure(settings: object): void {
    const line = `Object.assign(module.exports.apps[0], ${JSON.stringify(settings)})`
    appendFileSync(join(this.#folder, 'ecosystem.config.cjs'), line)
  }

  /** What the processes under PM2 have printed. */
  get log(): string {
    const folder = join(this.#env.PM2_HOME, 'logs')
    return this.#hasPm2 ? readdirSync(folder).reduce((all, file) => all + readFileSync(join(folder, file)), '') : ''
  }

  /** Whether PM2 has killed a process, or one has given up its sessions to forestall that. */
  get hasCutShort(): boolean {
    const own = readFileSync(join(this.#env.PM2_HOME, 'pm2.log'), 'utf8')
    return own.includes('still alive after') || this.log.includes('TRIBELINE_DATA_LOST')
  }

  /** Whether a file in the folder of `persist` contains this text. */
  hasStored(text: string): boolean {
    return spawnSync('grep', ['-rqF', text, this.#env.SESSION_DIR]).status === 0
  }

  /** The processes that run under PM2. */
  async pids(): Promise<number[]> {
    return (await this.pm2('pid', 'shop')).split('\n').map(Number).filter(Boolean)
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

async function untilRunning(members: number): Promise<void> {
  await until('all members run', 60_000, async () => (await ask(`${SITE}members`)).text === String(members))
}

async function loggedIn(members: number, count: number): Promise<Visitors> {
  await untilRunning(members)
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
  const before = await project.pids()
  await project.pm2('reload', target)
  assert.equal(new Set([...before, ...(await project.pids())]).size, 2 * before.length)
}

/** Returns the cookie of a session that has ended. */
async function loggedOut(project: Project, pids: readonly number[]): Promise<string> {
  const cookies = (await ask(SITE)).cookies.map(line => line.split(';')[0]!)
  // Otherwise the disk might never have had this session.
  await untilStored(project, pids)
  const cookie = cookies.find(pair => pair.startsWith('connect.sid='))!
  assert.equal((await ask(SITE, cookie)).text, 'visit 2')
  assert.equal((await ask(`${SITE}logout`, cookie)).text, 'bye')
  return cookie
}

/** A crash may lose the latest changes. So this lets each process write once more, and waits until that is on the disk. */
async function untilStored(project: Project, pids: readonly number[]): Promise<void> {
  const mark = randomUUID()
  await until('the changes are stored', 60_000, async () => {
    await Promise.all(pids.map(() => ask(`${SITE}mark/${mark}`)))
    return pids.every(pid => project.hasStored(mark + pid))
  })
}

async function untilEnded(pids: readonly number[]): Promise<void> {
  await until('all processes have ended', 60_000, async () => !pids.some(pid => existsSync(`/proc/${pid}`)))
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
for (const [manager, lines] of Object.entries({ ...VARIANTS, CommonJS: COMMON_JS })) {
  for (const instances of [1, 4]) {
    await scenario(`${manager}: PM2's defaults, ${instances} instances, 1,000 sessions`, lines, async project => {
      await project.pm2('start', 'app.js', '--name', 'shop', '-i', String(instances))
      const visitors = await loggedIn(instances, 1_000)
      assert((await visitors.during(() => reloadByPm2(project, 'shop'))) > 0)
      await until('a warning', 10_000, async () => /TRIBELINE_PM2.*kill_timeout of 1600/.test(project.log))
      // The manual says that 1.6 s can be too short for partitioned sessions. Then the site must still serve new visitors.
      if (manager === 'backup' && project.hasCutShort) {
        console.log('  PM2 has cut a handover short')
        return (await loggedIn(instances, 100)).visitAll()
      }
      await visitors.visitAll()
      assert.deepEqual(visitors.failures, [])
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

assert.match(PERSISTING, /persist:/)
for (const instances of [1, 3]) {
  await scenario(`persist: PM2, ${instances} instances that all end`, PERSISTING, async project => {
    const incidents: Record<string, (pids: readonly number[]) => Promise<unknown>> = {
      // PM2 gives each process one of these connections.
      'a request that crashes all': pids => Promise.all(pids.map(() => ask(`${SITE}crash`))),
      'a broken release and its rollback': async pids => {
        project.release(`${PERSISTING}\nthrow new Error('a bug at load')`)
        await project.pm2('reload', 'shop')
        await untilEnded(pids)
        await until('PM2 gives up', 60_000, async () => (await project.pids()).length === 0)
        project.release(PERSISTING)
        await project.pm2('reload', 'shop')
      },
      'pm2 restart': () => project.pm2('restart', 'shop'),
    }
    // PM2 should give the broken release up soon.
    project.configure({ instances, listen_timeout: 1_000, max_restarts: 2, min_uptime: 60_000 })
    await project.pm2('start', 'ecosystem.config.cjs')
    const visitors = await loggedIn(instances, 50)
    const ended: string[] = []
    for (const [title, incident] of Object.entries(incidents)) {
      console.log(`  ${title}`)
      const pids = await project.pids()
      assert.equal(pids.length, instances)
      ended.push(await loggedOut(project, pids))
      await untilStored(project, pids)
      await incident(pids)
      await untilEnded(pids)
      await untilRunning(instances)
      await visitors.visitAll()
      for (const cookie of ended) for (const _ of pids) assert.equal((await ask(SITE, cookie)).text, 'visit 1')
    }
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
      const servers = ports.map(PORT => project.node(['single-host.mjs'], { PORT, SESSION_DIR: 'state' }))
      for (const port of ports)
        await until('ready', 60_000, async () => (await ask(`http://127.0.0.1:${port}/ready`)).status === 200)
      await visitors.visitAll()
      for (const server of servers) server.kill('SIGTERM')
      for (const end of await Promise.all(servers.map(server => once(server, 'exit')))) assert.deepEqual(end, [0, null])
    }
  })
}

await scenario("the manual's queue: PM2 reloads during jobs of 2 and 20 s", LINES, async project => {
  const recipe = codeOf('recipe-queue', root)
  const postgres = await PostgresProcess.start()
  project.release(`${LINES}
    process.env.DATABASE_URL = 'postgres://postgres@127.0.0.1:${postgres.port}/postgres'
    async function makeReport({ ms }) {
      console.log('job of ' + ms + ' ms')
      // The job lasts this long after the signal, however slowly PM2 reloads.
      await new Promise(resolve => cluster.once('stateChanged', () => setTimeout(resolve, ms)))
      return 'report'
    }
    ${recipe}
    app.get('/add/:ms', async ({ params }, res) => res.json((await queue.add(params.ms, params)).id))
    app.get('/result/:ms', async ({ params }, res) => res.send(await reports.get(params.ms)))
    app.get('/completed', async (req, res) => res.json(await queue.getCompletedCount()))`)
  project.configure({ instances: 2, kill_timeout: 100_000 })
  try {
    await project.pm2('start', 'ecosystem.config.cjs')
    await untilRunning(2)
    const begun = (): number => project.log.match(/job of/g)?.length ?? 0
    for (const ms of [2_000, 20_000]) await ask(`${SITE}add/${ms}`)
    await until('both jobs run', 60_000, async () => begun() === 2)
    await reloadByPm2(project, 'ecosystem.config.cjs')
    const results = await Promise.all(['result/2000', 'result/20000', 'completed'].map(path => ask(SITE + path)))
    assert.deepEqual([...results.map(({ text }) => text), begun()], ['report', 'report', '2', 2])
    assert.doesNotMatch(project.log, /TRIBELINE_(BEFORE_LEAVE|WRITE_AFTER|CLEANUP)/)
  } finally {
    await project.pm2('delete', 'shop')
    await postgres.stop()
  }
})
