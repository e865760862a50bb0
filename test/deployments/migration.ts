/**
 * Takes three processes from a real store through all steps of `migrate`, back and forth, under traffic without sticky sessions:
 * `migration.js STORE STEP...`, with a name of `OLD_STORES`.
 * It uses the default ports and multicast, so give it a network namespace of its own.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { OLD_STORES, startServer } from './old-stores.js'
import { ask } from './visitors.js'

const [STORE = '', ...STEPS] = process.argv.slice(2)
const SECRET = 'a secret that all members share'
const env = { ...process.env, CLUSTER_SECRET: SECRET, TRIBELINE_SECRET: SECRET }
const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url))

interface User {
  readonly jar: Map<string, string>
  page: string
}

const servers: ChildProcess[] = []
/** The servers that the load balancer uses. */
const serving = new Set<number>()
const running = new Set<Promise<unknown>>()
/** Users who send no request until the end, and the cookies that others had before their logout. */
const resting: User[] = []
let requests = 0
let isOver = false

async function visit(user: User, path = '/', page = user.page): Promise<void> {
  const number = [...serving][requests++ % serving.size]!
  const request = ask(`http://127.0.0.1:${8080 + number}${path}`, [...user.jar.values()].join('; '))
  running.add(request)
  const { status, text, cookies } = await request.finally(() => running.delete(request))
  assert.equal(`${status} ${text}`, `200 ${page}`, `${path} on server ${number}: ${status} ${text}, not ${page}`)
  for (const [pair = ''] of cookies.map(line => line.split(';'))) user.jar.set(pair.split('=')[0]!, pair)
  user.page = page
}

async function logIn(name: string): Promise<User> {
  const user = { jar: new Map(), page: `${name}:` }
  await visit(user, `/login/${name}`)
  return user
}

async function browse(name: string): Promise<void> {
  const regular = await logIn(name)
  for (let round = 0; !isOver; round++) {
    const guest = await logIn('guest')
    for (const action of [
      () => visit(regular, `/put/${round}`, `${name}:${round}`),
      () => visit(regular),
      () => visit(guest),
      () => (round % 2 === 0 ? visit(guest, '/put/tea', 'guest:tea') : visit(guest, '/logout', 'nobody:')),
    ])
      await action().then(() => delay(100))
    resting.push(guest)
  }
}

async function restart(number: number, step: number): Promise<void> {
  serving.delete(number)
  await Promise.all(running)
  const old = servers[number]
  old?.disconnect()
  if (old !== undefined) await once(old, 'exit')
  servers[number] = fork(pathOf('migration-server.js'), [String(number), String(step), STORE], { env })
  await once(servers[number], 'message')
  serving.add(number)
}

function command(...words: string[]): Promise<{ stdout: string }> {
  return promisify(execFile)(process.execPath, [pathOf('../../esm/cli.js'), ...words, '--group', 'shop'], { env })
}

/** Waits as the manual tells an operator to. */
async function fullPassSince(sinceMs: number): Promise<void> {
  for (;;) {
    await delay(3_000)
    // A busy machine counts as a problem.
    const { stdout } = await command('status').catch(error => (error.code === 1 ? error : Promise.reject(error)))
    if ([...stdout.matchAll(/full pass started at (\S+)/g)].some(([, time]) => Date.parse(time) > sinceMs)) return
  }
}

const stopStore = await startServer(OLD_STORES[STORE]!)
await Promise.all([0, 1, 2].map(number => restart(number, 0)))
const traffic = Promise.all(['ann', 'bob', 'cy'].map(browse))
for (const step of STEPS.map(Number)) {
  if (step === 2) {
    const unknownUser = assert.rejects(command('logout', 'zoe'), { code: 1, stderr: /in step 1/ })
    await Promise.all([fullPassSince(Date.now()), unknownUser])
  }
  for (const number of servers.keys()) await restart(number, step)
  console.log(`step ${step} after ${requests} requests`)
}
await stopStore()
isOver = true
await traffic
for (const user of resting) await visit(user)
console.log(
  `Without the old store, ${resting.length} idle or logged-out users see what they saw last. No request has failed.`,
)
for (const server of servers) server.disconnect()
