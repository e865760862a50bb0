/**
 * Prints what users of a server with `persist` get while its disk is full, and after a restart. With `volume`, the folder is on a
 * small volume, which this program fills. With `limit`, a limit on the size of files makes even the reserved room useless.
 */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import express from 'express'
import expressSession from 'express-session'
import dropIn from '../../lib/http/express-session.js'
import { TribelineStore } from '../../lib/http/stores/express-session.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { portWithoutTimeouts } from './http-client.js'

const [how, root] = process.argv.slice(2)
const options = { secret: 'a secret that is long enough for the middleware', resave: false, saveUninitialized: false }
const PATHS = ['/drop-in', '/store']
const limit = (bytes: string): void => void execFileSync('prlimit', ['--pid', `${process.pid}`, `--fsize=${bytes}:`])
const start = (): Promise<Cluster> => createCluster({ mode: 'standalone', persist: `${root}/sessions` })

function fillDisk(): void {
  if (how === 'limit') return limit('0')
  try {
    for (;;) appendFileSync(`${root}/other`, Buffer.alloc(65_536))
  } catch {
    // It is full.
  }
}

async function serve(cluster: Cluster) {
  const routes = express.Router()
  routes.get('/login', (req, res, next) =>
    req.session.regenerate(error => (error ? next(error) : res.send(Object.assign(req.session, { user: 'ann' }).user))),
  )
  routes.get('/logout', (req, res, next) => req.session.destroy(error => (error ? next(error) : res.send('bye'))))
  routes.get('/user', (req, res) => res.send(Reflect.get(req.session, 'user') ?? 'nobody'))
  const app = express().set('env', 'test')
  app.use('/drop-in', dropIn({ ...options, cluster }), routes)
  app.use('/store', expressSession({ ...options, store: new TribelineStore({ cluster }) }), routes)
  const server = app.listen(0, '127.0.0.1').unref()
  await once(server, 'listening')
  return async (url: string, cookie = '') => {
    const response = await fetch(`http://127.0.0.1:${portWithoutTimeouts(server)}${url}`, {
      headers: { cookie },
    })
    const next = response.headers.getSetCookie().findLast(one => one.startsWith('connect.sid='))
    return { text: response.ok ? await response.text() : response.status, cookie: next?.split(';')[0] }
  }
}

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))
let cluster = await start()
let get = await serve(cluster)
const logIn = async (path: string) => (await get(`${path}/login`)).cookie
const users = await Promise.all(
  PATHS.map(async path => ({ path, stays: await logIn(path), leaves: await logIn(path), again: await logIn(path) })),
)
const ids = Array.from({ length: 300 }, () => cluster.sessions.create({ attributes: [['user', 'bob']] }).id)
await cluster.sessions.commit(cluster.sessions.create().set('n', 1), { ack: 'stored', ackTimeoutMs: 30_000 })

fillDisk()
cluster.sessions.create({ attributes: [['cart', 'x'.repeat(10_000)]] })
while (!warnings.some(text => text.includes('in memory alone'))) await once(process, 'warning')
const full = []
for (const { path, leaves, again } of users) {
  const login = await get(`${path}/login`, again)
  const logout = await get(`${path}/logout`, leaves)
  const after = [await get(`${path}/user`, login.cookie), await get(`${path}/user`, leaves)]
  full.push([login, logout, ...after].map(({ text }) => text))
}
const outcomes = new Set<string>()
for (const id of ids) {
  if (how === 'volume') fillDisk()
  const ended = cluster.sessions.find(id)!.invalidate()!
  outcomes.add(await ended.then(() => 'confirmed').catch(error => error.code))
  if (outcomes.size > 1 || how === 'limit') break
}
const revoked = await cluster.users.endAll('eve').then(
  () => 'confirmed',
  ({ code }) => code,
)
const ended = ids.filter(id => cluster.sessions.find(id) === undefined).slice(0, outcomes.size > 1 ? -1 : undefined)
await cluster.leave()

if (how === 'limit') limit('unlimited')
else fillDisk()
cluster = await start()
get = await serve(cluster)
const restarted = []
for (const { path, stays, leaves } of users)
  restarted.push([(await get(`${path}/user`, stays)).text, (await get(`${path}/user`, leaves)).text])
const undone = ended.filter(id => cluster.sessions.find(id) !== undefined).length
await cluster.leave()
console.log(JSON.stringify({ full, outcomes: [...outcomes], revoked, restarted, undone }))
process.exit()
