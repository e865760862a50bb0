/** Runs the recipes for NestJS and BullMQ on two members, and kills one of them. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { ask } from '../deployments/visitors.js'
import { passing } from './manual-keys.js'
import { memberOf, type RecipeProcess, RecipeProgram } from './manual-process.js'

/** JavaScript has no syntax for the decorators of NestJS, so they are called as functions. */
const SERVER = `import { CacheInterceptor } from '@nestjs/cache-manager'
import { Controller, Get, Module, UseGuards, UseInterceptors } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { ThrottlerGuard } from '@nestjs/throttler'
class Pages {
  limited() {}
  cached() { return process.env.PORT }
}
for (const [name, decorator] of Object.entries({ limited: UseGuards(ThrottlerGuard), cached: UseInterceptors(CacheInterceptor) }))
  for (const decorate of [Get(name), decorator]) decorate(Pages.prototype, name, Object.getOwnPropertyDescriptor(Pages.prototype, name))
Controller()(Pages)
class App {}
Module({ imports: [throttler, cache], controllers: [Pages] })(App)
const app = await NestFactory.create(App, { logger: ['error'] })
const cluster = await getCluster()
await cluster.counters('throttler').ready
await app.listen(process.env.PORT, '127.0.0.1')
`
/** A job lasts until `finish` is called. */
const JOBS = `let finish
const makeReport = () => new Promise(resolve => (finish = () => resolve(process.env.PORT)))
`
/** By default, BullMQ takes up to a minute to notice that a worker is gone. */
const STALLS = 'lockDuration: 10_000, stalledInterval: 1_000'
const PROCESSOR = `import { BullModule, getQueueToken, Processor, WorkerHost } from '@nestjs/bullmq'
import { Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { createPostgresBackend, withBackend } from 'bullmq'
const { Queue, Worker } = withBackend(createPostgresBackend)
BullModule.queueClass = Queue
BullModule.workerClass = Worker
const reports = new (await import('tribeline/keyv')).KeyvTribeline({ cluster, name: 'reports' })
class ReportsProcessor extends WorkerHost {
  async process(job) { await reports.set(job.name, await makeReport()) }
}
Processor('nest', { ${STALLS} })(ReportsProcessor)
class App {}
const connection = { connectionString: process.env.DATABASE_URL, max: 2 }
Module({ imports: [BullModule.registerQueue({ name: 'nest', connection })], providers: [ReportsProcessor] })(App)
const app = await NestFactory.create(App, { logger: ['error'] })
await app.listen(process.env.PORT, '127.0.0.1')
const queue = app.get(getQueueToken('nest'))
`

/** `recipes`: the rate limits and the cache. */
export async function tryNestJs(recipes: string): Promise<void> {
  await using program = new RecipeProgram('nestjs.mjs', recipes + SERVER)
  const [one, two] = await program.startMembers()
  const cached = async (at: number): Promise<string> => (await ask(`http://127.0.0.1:${8_080 + at}/cached`)).text
  assert.equal(await cached(0), '8080')
  // NestJS responds before it has stored the page.
  await two.until("cluster.map('keyv').size === 1")
  assert.equal(await passing(120, [0, 1], '/limited'), 100)
  await one.kill()
  assert.deepEqual([await cached(1), await passing(5, [1], '/limited')], ['8080', 0])
  console.log('PASS NestJS')
}

/** A shutdown waits for a running job, and the job of a killed member runs on the other one. */
async function tryJobs(name: string, code: string): Promise<void> {
  await using program = new RecipeProgram(`${name}.mjs`, memberOf(name) + JOBS + code)
  /** Starts a job on a member that is alone, and then starts the member `at`. */
  const startDuringJob = async (busy: RecipeProcess, job: string, at: number): Promise<RecipeProcess> => {
    await busy.run(`queue.add('${job}', {}).then(() => {})`)
    await busy.until('finish !== undefined')
    const started = await program.start(at)
    await started.expect(`reports.get('${job}')`, undefined)
    return started
  }
  const one = await program.start(0)
  const two = await startDuringJob(one, 'first', 1)
  const exited = once(one.child, 'exit')
  one.child.kill('SIGTERM')
  await one.until("cluster.state === 'draining'")
  await one.run('void setImmediate(finish)')
  assert.deepEqual(await exited, [0, null])
  await two.expect("reports.get('first')", '8080')

  const restarted = await startDuringJob(two, 'second', 0)
  await two.kill()
  await restarted.until('finish !== undefined')
  await restarted.run('finish()')
  await restarted.until("reports.get('second').then(port => port === '8080')")
  console.log(`PASS ${name}`)
}

/** The first recipe creates the tables for both. */
export async function tryQueues(plain: string, inNestJs: string): Promise<void> {
  await tryJobs('bullmq', plain.replace('{ connection }', `{ connection, ${STALLS} }`))
  await tryJobs('nestjs-bullmq', PROCESSOR + inNestJs)
}
