/** Two Tomcats and two Node servers behind Apache with mod_jk, under load, with a kill of each kind. Argument: the seconds. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { freePort } from '../../examples/demo/free-port.js'
import { AJP_SECRET } from '../../examples/demo/protocol.js'
import { NodeProcess } from '../../examples/tomcat/node-process.js'
import type { ServerProcess } from '../../examples/tomcat/server-process.js'
import { multicastXml, senderXml, TomcatProcess, TRIBES } from '../../examples/tomcat/tomcat-process.js'
import { apacheMain } from '../balancers/apache.js'
import type { Balancer } from '../balancers/balancer.js'
import { modJk } from '../balancers/mod-jk.js'
import { find, RunningBalancer } from '../balancers/running-balancer.js'
import { Clients } from './load-client.js'
import { errorsOf } from './mixed-group.js'

const CLIENTS = 200
const DROP_MS = 10_000
/** The clients begin one by one, while the servers compile their code and open their connections. */
const RAMP_MS = 5_000
const LOAD_MS = Number(process.argv[2] ?? 60) * 1_000

/** The example's mod_jk, with two servers of each kind. */
function front(servers: readonly ServerProcess[]): Balancer {
  const workers = servers.flatMap(({ name, ajpPort }) =>
    ['reference=worker.template', 'host=127.0.0.1', `port=${ajpPort}`].map(line => `worker.${name}.${line}`),
  )
  const kinds = ['java', 'node'].flatMap(kind =>
    ['type=lb', `balance_workers=${kind}1,${kind}2`, 'error_escalation_time=0', 'recover_time=1'].map(
      line => `worker.${kind}.${line}`,
    ),
  )
  const template = [
    'type=ajp13',
    `secret=${AJP_SECRET}`,
    'ping_mode=A',
    'reply_timeout=60000',
    'recovery_options=23',
  ].map(line => `worker.template.${line}`)
  const properties = ['worker.list=java,node', 'worker.maintain=1', ...template, ...workers, ...kinds]
  return {
    ...modJk,
    companions: [],
    addresses: () => [],
    replacements: () => [
      ['*:80', '*'],
      ['JkMount /* tribeline', 'JkMount /shop/* java\nJkMount /shop/node/* node'],
    ],
    wrapper: place =>
      apacheMain(
        place,
        ['mpm_event', 'authz_core', 'unixd', 'setenvif', 'jk'],
        [
          ...properties.map(line => `JkWorkerProperty ${line}`),
          `JkShmFile ${place.dir}/jk.shm`,
          'JkLogFile "|/bin/cat"',
          // If all its threads are busy, Apache closes idle connections, and requests fail.
          ...['ServerLimit', 'StartServers'].map(name => `${name} 1`),
          ...['ThreadLimit', 'ThreadsPerChild', 'MaxRequestWorkers'].map(name => `${name} ${2 * CLIENTS}`),
        ],
      ),
  }
}

// An exit ends the servers.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const installed = find(modJk) ?? assert.fail(`Not installed: ${modJk.install}`)
// The time limits are long, so that a busy machine does not count as a network failure, and a start overlooks no Tomcat.
const channel = `${multicastXml(await freePort()).replace('/>', ` frequency="1500" dropTime="${DROP_MS}"/>`)}
  ${senderXml('timeout="15000" maxWait="15000"')}
  <Interceptor className="${TRIBES}.group.interceptors.TcpFailureDetector"/>`
const java1 = await TomcatProcess.prepare({ major: 9, name: 'java1', channel })
const java2 = await TomcatProcess.prepare({ major: 10, name: 'java2', channel })
const node1 = await NodeProcess.prepare('node1', java1.serverXml)
const node2 = await NodeProcess.prepare('node2', java2.serverXml)
// The oldest member gives the sessions. So java2 gets them back from node1, and then node1 from java1.
const servers = [node1, java1, node2, java2]
for (const server of [node1, java1]) await server.start()
await Promise.all([node2.start(), java2.start()])
const apache = await RunningBalancer.start(front(servers), installed, [])

const clients = new Clients()
const over = new AbortController()
const targets = [
  { name: 'java', httpPort: apache.port, prefix: java1.prefix },
  { name: 'node', httpPort: apache.port, prefix: node1.prefix },
]
const running = Array.from({ length: CLIENTS }, (_, n) =>
  delay((n * RAMP_MS) / CLIENTS).then(() => clients.run(targets, over.signal)),
)
await delay(RAMP_MS)
const enough = delay(LOAD_MS)
await delay(LOAD_MS / 6)
const errors = [java1, java2].flatMap(errorsOf)
for (const victim of [java2, node1]) {
  await victim.stop('SIGKILL')
  console.log(`kill -9 of ${victim.name} after ${process.uptime().toFixed(1)} s`)
  // If a Tomcat is back sooner, the other one takes it for two members. Node comes back at once.
  if (victim === java2) await delay(DROP_MS + 1_000)
  await victim.start()
  console.log(`${victim.name} is back after ${process.uptime().toFixed(1)} s`)
  await delay(LOAD_MS / 6)
}
await enough
over.abort()
await Promise.all(running)

const { sessions, confirmed, lost, undone } = clients
const unchecked = sessions.values()
await Promise.all(
  Array.from({ length: CLIENTS / 2 }, async () => {
    for (const known of unchecked) {
      // A failed login or logout may have ended the id. A failed write may have changed the route, which only Node ignores.
      const holders =
        known.failedPath === undefined ? servers : known.failedPath.startsWith('/set') ? [node1, node2] : []
      for (const server of holders) await clients.check(server, known)
    }
  }),
)

// A Tomcat logs each message that it cannot send to a killed member, of either kind.
const isOfKill = (error: string): boolean =>
  error.includes('Unable to send message') && [java2, node1].some(({ tribesPort }) => error.includes(`:${tribesPort}`))
errors.push(...[java1, java2].flatMap(errorsOf).filter(error => !isOfKill(error)))
const failed = sessions.filter(({ failedPath }) => failedPath !== undefined).length
const logouts = sessions.filter(({ hasEnded }) => hasEnded).length
console.log(
  `Confirmed changes: ${confirmed.get('java')} by Java, ${confirmed.get('node')} by Node. Failed requests: ${failed}`,
)
console.log(
  `Sessions: ${sessions.length}. Responses that lack a write: ${lost.length}. Logouts undone: ${undone.length} of ${logouts}`,
)
await Promise.all([apache, ...servers].map(server => server.stop()))
assert.deepEqual(
  [lost, undone, errors].flatMap(all => all.slice(0, 10)),
  [],
)
assert(failed <= 2 * CLIENTS, 'A kill may cost each client one request')
assert(logouts > 0 && targets.every(({ name }) => (confirmed.get(name) ?? 0) > 2 * CLIENTS), 'Too little was confirmed')
