import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { audit } from './audit.js'
import { Fleet } from './fleet.js'
import { Load } from './load.js'
import { multicastProblem } from './multicast.js'
import { type DemoOptions, parseOptions, usage } from './options.js'
import { freezeAndThaw, killAndRestart, restartAll } from './scenario.js'
import { allKept, type Freeze, inWords, type Outage, type Summary, summarize } from './summary.js'
import { View } from './view.js'
import { within } from './within.js'

const NODES = ['node1', 'node2', 'node3']
const WARM_MS = 1_000
/** Further clients wait for their turn. So a slow machine serves fewer requests, and none of them times out in a queue. */
const REQUESTS_MAX = 8
/** The balancer's timeout. It is long, because a repeated request adds to the load, and a kill needs no timeout to be noticed. */
const ANSWER_WITHIN_MS = 30_000
/** On a busy machine, the kill waits no longer than this for all clients to get a session. */
const SESSIONS_WITHIN_MS = 10_000

/** Three servers, a balancer, many clients; one server dies and comes back. */
async function main(options: DemoOptions): Promise<void> {
  const fleet = new Fleet(NODES, options.ack, {
    ...(options.manager === 'backup' ? { placement: { manager: 'backup' } } : { rebalances: true }),
    database: options.database,
    sessionServers: Array.from({ length: options.servers }, (_, index) => `store${index + 1}`),
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => {
      fleet.killAll()
      process.exit(signal === 'SIGINT' ? 130 : 143)
    })
  }
  try {
    const problem = await multicastProblem()
    if (problem !== undefined) {
      const members = await fleet.listMembers()
      console.log(
        `Multicast does not work here (${problem}), so the servers use a list of members: ${members.join(', ')}`,
      )
    }
    await fleet.startBalancer(options.freeze ? undefined : ANSWER_WITHIN_MS)
    await fleet.startAll()
    const load = new Load(fleet.balancerPort, options.sessions, {
      requestsMax: REQUESTS_MAX,
      timeoutMs: 2 * ANSWER_WITHIN_MS,
    })
    const summary = await run(fleet, load, options)
    if (options.exit) process.exitCode = allKept(summary) ? 0 : 1
    else await stayUp(fleet, load)
  } finally {
    await fleet.stop()
  }
}

async function run(fleet: Fleet, load: Load, options: DemoOptions): Promise<Summary> {
  const view = new View(fleet, load)
  view.say(`${options.sessions} clients begin. Watch the cluster: http://127.0.0.1:${fleet.balancerPort}/`)
  load.start()
  let outages: readonly Outage[] = []
  let freeze: Freeze | undefined
  try {
    const allStarted = load.allStarted()
    await within(SESSIONS_WITHIN_MS, allStarted)
    await delay(WARM_MS)
    if (options.restart) await restartAll(fleet, view)
    else if (options.freeze) freeze = await freezeAndThaw(fleet, load, view)
    else outages = await killAndRestart(fleet, load, view, options.kills)
    await allStarted
    view.say('The clients stop')
    await load.stop()
    view.say('Every server is asked for every session')
    const checked = await audit(fleet.nodes, load.clients)
    const summary = summarize(fleet.nodes.length, options.sessions, load.figures, outages, checked, freeze)
    view.stop()
    console.log(inWords(summary, options, outages))
    for (const [reason, count] of load.reasons) console.log(`Errors: ${count} x ${reason}`)
    if (options.json) console.log(JSON.stringify(summary, (_, value) => value ?? null))
    return summary
  } finally {
    // Needed after an error too, because running clients would keep the process alive.
    await load.stop()
    view.stop()
  }
}

/** Lets the clients go on until Ctrl-C. Whoever types the name of a server kills it, or starts it again. */
async function stayUp(fleet: Fleet, load: Load): Promise<void> {
  const names = fleet.nodes.map(({ name }) => name)
  console.log(`The clients go on. Watch the cluster: http://127.0.0.1:${fleet.balancerPort}/`)
  console.log(`Type ${names.join(' or ')} to kill that server, and again to start it. Ctrl-C ends everything.`)
  load.start()
  for await (const line of createInterface({ input: process.stdin })) {
    const name = line.trim()
    if (names.includes(name)) await killOrStart(fleet, load, name)
    else console.log(`There is no server with this name: ${name}`)
  }
  await new Promise(() => {})
}

async function killOrStart(fleet: Fleet, { figures }: Load, name: string): Promise<void> {
  const { child } = fleet.node(name)
  if (child !== undefined) {
    fleet.kill(name)
    await fleet.exited(name)
    console.log(`${name} is killed. Its clients go on with the others`)
    return
  }
  try {
    const { sessions } = await fleet.start(name)
    console.log(`${name} is back with ${sessions} sessions`)
  } catch (error) {
    console.error(error instanceof Error ? error.message : error)
  }
  const { requests, clientErrors, lostSessions, lostWrites } = figures
  console.log(`${requests} requests, ${clientErrors} errors, ${lostSessions} lost sessions, ${lostWrites} lost writes`)
}

// The program that read the output has ended, so this one ends too.
process.stdout.once('error', () => process.exit(1))

let options: DemoOptions | undefined
try {
  options = parseOptions(process.argv.slice(2))
  await main(options)
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  if (options === undefined) console.error(usage)
  process.exitCode = 1
}
