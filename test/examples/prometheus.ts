// Checks the alert rules and a real scrape with promtool, from Debian's package prometheus.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { register } from 'node:module'
import type { AddressInfo } from 'node:net'
import { adminHandler } from '../../lib/admin/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'

const RULES = 'examples/prometheus/alerts.yml'

function promtool(args: readonly string[], input = ''): void {
  execFileSync('promtool', args, { input, stdio: ['pipe', 'inherit', 'inherit'] })
  console.log(`PASS promtool ${args.join(' ')}`)
}

// The script runs again for each client library, with a loader that hides the other one.
const [, script, hidden] = process.argv
if (hidden === undefined) {
  promtool(['check', 'rules', RULES])
  promtool(['test', 'rules', 'examples/prometheus/alerts.test.yml'])
  for (const name of ['prom-client', '@prometheus-io/client'])
    execFileSync(process.execPath, [script!, name], { stdio: 'inherit' })
} else {
  const hook = `export const resolve = (name, context, next) => next(name === '${hidden}' ? 'not-installed' : name, context)`
  register(`data:text/javascript,${encodeURIComponent(hook)}`)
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
await Promise.all([a.leave(), b.leave()])

const names = readFileSync(RULES, 'utf8').match(/tribeline_\w+/g) ?? assert.fail('The rules name no metric')
for (const text of scrapes) {
  promtool(['check', 'metrics'], text)
  for (const name of names) assert.match(text, new RegExp(`^${name}[{ ]`, 'm'))
}
console.log(`PASS both scopes have a sample of each metric that a rule names${hidden ? `, without ${hidden}` : ''}`)
