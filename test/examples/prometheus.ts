// Checks the alert rules, the metrics and the manual's recipes with Debian's package prometheus.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import { registerHooks } from 'node:module'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { createInterface } from 'node:readline'
import express from 'express'
import { AdminService, adminHandler, metricsText } from '../../lib/admin/index.js'
import type { Cluster } from '../../lib/index.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { codeOf } from './manual-blocks.js'

const RULES = 'examples/prometheus/alerts.yml'

function promtool(args: readonly string[], input = ''): void {
  execFileSync('promtool', args, { input, stdio: ['pipe', 'inherit', 'inherit'] })
  console.log(`PASS promtool ${args.join(' ')}`)
}

/** Serves the manual's endpoints, with a registry of each format. Resolves with the address. */
async function serveRecipes(cluster: Cluster): Promise<string> {
  const { Counter, Registry } = await import('prom-client')
  const app = express()
  const authorize = ({ headers }: IncomingMessage) =>
    headers.authorization === 'Bearer token' ? ['read' as const] : []
  app.get('/metrics', adminHandler(cluster, { authorize }))
  const recipe = codeOf('own-metrics').replace(/^import .*/gm, '')
  const formats = { text: Registry.PROMETHEUS_CONTENT_TYPE, open: Registry.OPENMETRICS_CONTENT_TYPE }
  for (const [format, type] of Object.entries(formats)) {
    const register = new Registry()
    register.setContentType(type as never)
    new Counter({ name: 'orders_total', help: 'Orders', registers: [register] }).inc()
    const scope = { app: express(), cluster, register, AdminService, metricsText }
    new Function(...Object.keys(scope), recipe)(...Object.values(scope))
    app.use(`/${format}`, scope.app)
  }
  const server = app.listen(0, '127.0.0.1').unref()
  await once(server, 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Lets a Prometheus server scrape the recipes. */
async function scrapeRecipes(cluster: Cluster): Promise<void> {
  const target = await serveRecipes(cluster)
  const jobs = ['text', 'open'].map(
    job => `  - { job_name: ${job}, metrics_path: /${job}/own-metrics, static_configs: [targets: ['${target}']] }\n`,
  )
  const config = codeOf('prometheus-config').replace('shop.internal:8080', target) + jobs.join('')
  const cwd = mkdtempSync(`${tmpdir()}/prometheus-`)
  writeFileSync(`${cwd}/metrics-token`, 'token\n')
  writeFileSync(`${cwd}/prometheus.yml`, `${config}global: { scrape_interval: 2s }\n`)
  const flags = ['--config.file=prometheus.yml', '--storage.tsdb.path=data', '--web.listen-address=127.0.0.1:0']
  const child = spawn('prometheus', flags, { cwd, stdio: ['ignore', 'ignore', 'pipe'] })
  try {
    let address: string | undefined
    let isReady = false
    // The two lines come in either order.
    for await (const line of createInterface({ input: child.stderr })) {
      address ??= /Listening on.* address=(\S+)/.exec(line)?.[1]
      isReady ||= line.includes('Server is ready')
      if (isReady && address !== undefined) break
    }
    child.stderr.resume()
    const call = async (path: string) => JSON.parse(await (await fetch(`http://${address}/api/v1/${path}`)).text()).data
    const jobsWith = async (query: string): Promise<string[]> =>
      (await call(`query?query=${query}`)).result.map(({ metric }: { metric: { job: string } }) => metric.job).sort()
    await until(async () => (await jobsWith('up')).length === 3, 60_000)
    for (const { scrapeUrl, lastError } of (await call('targets')).activeTargets) assert.equal(lastError, '', scrapeUrl)
    assert.deepEqual(await jobsWith('tribeline_cluster_members_answering==2'), ['shop'])
    for (const metric of ['orders_total', 'tribeline_writes_total{job!="shop"}'])
      assert.deepEqual(await jobsWith(metric), ['open', 'text'])
  } finally {
    if (child.kill()) await once(child, 'exit')
    rmSync(cwd, { recursive: true })
  }
  console.log("PASS Prometheus scrapes the manual's job, and an endpoint with a registry of each format")
}

// The script runs again for each client library, with a loader that hides the other one.
const [, script, hidden] = process.argv
if (hidden === undefined) {
  promtool(['check', 'rules', RULES])
  promtool(['test', 'rules', 'examples/prometheus/alerts.test.yml'])
  for (const name of ['prom-client', '@prometheus-io/client'])
    execFileSync(process.execPath, [script!, name], { stdio: 'inherit' })
} else {
  registerHooks({ resolve: (name, context, next) => next(name === hidden ? 'not-installed' : name, context) })
}

const join = loopbackGroup({ teardown: () => {} })
const [a, b] = [await join('a'), await join('b')]
a.leader('jobs')
a.sessions.create()
const server = createServer(adminHandler(a, { authorize: () => ['read'] })).listen(0, '127.0.0.1')
await once(server, 'listening')
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/metrics`
const scrapes = await Promise.all([url, `${url}?scope=cluster`].map(async one => (await fetch(one)).text()))
server.close()
if (hidden === undefined) await scrapeRecipes(a)
await Promise.all([a.leave(), b.leave()])

const names = readFileSync(RULES, 'utf8').match(/tribeline_\w+/g) ?? assert.fail('The rules name no metric')
for (const text of scrapes) {
  promtool(['check', 'metrics'], text)
  for (const name of names) assert.match(text, new RegExp(`^${name}[{ ]`, 'm'))
}
console.log(`PASS both scopes have a sample of each metric that a rule names${hidden ? `, without ${hidden}` : ''}`)
