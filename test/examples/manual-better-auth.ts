/** Runs the recipes for better-auth as two members that share a database, and kills one of them. */

import assert from 'node:assert/strict'
import { type ChildProcess, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { memberOf } from './manual-process.js'

const ROUNDS = 20
const FIRST_PORT = 8_080
const ORIGIN = `http://127.0.0.1:${FIRST_PORT}`
/** The members that get a group of parallel requests. */
const PARALLEL = [0, 1, 0, 1]

/** What the page leaves to the reader. `/link` returns the token that would be sent by email. */
const BEFORE = `import { createServer } from 'node:http'
import { getMigrations } from 'better-auth/db/migration'
import { toNodeHandler } from 'better-auth/node'
import { magicLink } from 'better-auth/plugins/magic-link'
import pg from 'pg'
${memberOf('better-auth')}const options = {
  baseURL: '${ORIGIN}',
  secret: process.env.SESSION_SECRET,
  telemetry: { enabled: false },
  rateLimit: { customRules: { '/ok': { window: 60, max: 1 } } },
  database: new pg.Pool({ connectionString: process.env.DATABASE_URL, options: '-c search_path=better_auth' }),
  plugins: [magicLink({ sendMagicLink: ({ token, metadata }) => metadata.respond(token) })],
}
await options.database.query('CREATE SCHEMA IF NOT EXISTS better_auth')
await (await getMigrations(options)).runMigrations()
`
const AFTER = `const handler = toNodeHandler(auth)
createServer(async (req, res) => {
  const [, route, value] = req.url.split('/')
  const metadata = { respond: token => res.end(token) }
  if (route === 'link') await auth.api.signInMagicLink({ body: { email: value, metadata }, headers: new Headers() })
  else if (route === 'cached') res.end(String(await store.has(value)))
  else if (route === 'members') res.end(String(cluster.members.length))
  else await handler(req, res)
}).listen(process.env.PORT, '127.0.0.1', () => process.send('listening'))
`

let requests = 0

/** By default each request has an address of its own, so that it is not rate limited. */
async function send(member: number, path: string, headers = {}, method = 'GET') {
  const address = `10.0.${++requests >> 8}.${requests & 255}`
  const response = await fetch(`http://127.0.0.1:${FIRST_PORT + member}/${path}`, {
    method,
    redirect: 'manual',
    headers: { origin: ORIGIN, 'x-forwarded-for': address, 'content-type': 'application/json', ...headers },
    body: method === 'POST' ? '{}' : null,
    signal: AbortSignal.timeout(30_000),
  })
  const text = await response.text()
  assert.ok(response.status < 500, `${path}: ${response.status} ${text}`)
  return { status: response.status, text, cookie: response.headers.getSetCookie()[0]?.split(';')[0] }
}

const newUser = (): string => `${randomUUID()}@example.com`
const linkFor = async (email: string): Promise<string> =>
  `api/auth/magic-link/verify?token=${(await send(0, `link/${email}`)).text}`
const sessionOf = async (member: number, cookie: string): Promise<{ token: string } | undefined> =>
  JSON.parse((await send(member, 'api/auth/get-session', { cookie })).text)?.session

async function logIn(member: number, email: string): Promise<string> {
  return (await send(member, await linkFor(email))).cookie ?? assert.fail('The link has not logged in')
}

async function revokeAll(member: number, cookie: string): Promise<void> {
  assert.equal((await send(member, 'api/auth/revoke-sessions', { cookie }, 'POST')).status, 200)
}

async function tryRaces(member: number): Promise<void> {
  const email = newUser()
  const first = await logIn(member, email)
  const link = await linkFor(email)
  const uses = await Promise.all(PARALLEL.map(one => send(one, link)))
  assert.equal(uses.filter(({ cookie }) => cookie).length, 1, 'a magic link logs in once')

  const cookies = await Promise.all(PARALLEL.map(one => logIn(one, email)))
  for (const cookie of cookies) assert.ok(await sessionOf(member, cookie))
  await Promise.all([revokeAll(member, first), ...PARALLEL.map(one => logIn(one, email))])
  for (const cookie of [first, ...cookies])
    for (const one of [0, 1]) assert.equal(await sessionOf(one, cookie), undefined, 'every earlier session is revoked')
}

/** better-auth allows five uses of magic links in a minute. */
async function tryRateLimit(): Promise<void> {
  const statuses = []
  for (const member of [...PARALLEL, 0, 1])
    statuses.push((await send(member, 'api/auth/magic-link/verify?token=x', { 'x-forwarded-for': '192.0.2.7' })).status)
  assert.deepEqual(statuses, [302, 302, 302, 302, 302, 429], 'the members share the rate limit')
  const ok = async (member: number) => (await send(member, 'api/auth/ok', { 'x-forwarded-for': '192.0.2.7' })).status
  assert.deepEqual([await ok(0), await ok(1)], [200, 429], "the application's own rules apply")
}

export async function tryBetterAuth(codeOf: (name: string) => string): Promise<void> {
  const recipes = codeOf('recipe-better-auth-limits') + codeOf('recipe-better-auth-storage')
  writeFileSync('better-auth.mjs', BEFORE + recipes + AFTER)
  const children: ChildProcess[] = []
  const start = async (member: number): Promise<void> => {
    const env = { ...process.env, PORT: String(FIRST_PORT + member), BETTER_AUTH_TELEMETRY: '0' }
    const child = fork('better-auth.mjs', { env })
    children[member] = child
    const [message] = await Promise.race([once(child, 'message'), once(child, 'exit')])
    assert.equal(message, 'listening')
  }
  const kill = async (child: ChildProcess): Promise<unknown> => child.kill('SIGKILL') && (await once(child, 'exit'))
  try {
    for (const member of [0, 1]) await start(member)
    for (let tries = 0; (await send(0, 'members')).text !== '1'; tries++) {
      assert.ok(tries < 300, 'the members find each other')
      await delay(100)
    }
    await tryRateLimit()
    for (let round = 0; round < ROUNDS; round++) await tryRaces(round % 2)

    const [kept, revoked, used] = [await logIn(1, newUser()), await logIn(0, newUser()), await linkFor(newUser())]
    assert.ok((await send(1, used)).cookie)
    await revokeAll(1, revoked)
    const check = async (member: number, isCached: boolean): Promise<void> => {
      const { token } = (await sessionOf(member, kept)) ?? assert.fail('The session is lost')
      assert.equal((await send(member, `cached/${token}`)).text, String(isCached))
      assert.equal(await sessionOf(member, revoked), undefined)
      assert.equal((await send(member, used)).cookie, undefined)
    }
    await kill(children[1]!)
    await check(0, true)
    await start(1)
    await check(1, true)
    // Now only the database has the session, although the members have folders.
    await Promise.all(children.map(kill))
    await Promise.all([0, 1].map(start))
    await check(0, false)
    console.log('PASS better-auth')
  } finally {
    await Promise.all(children.map(kill))
  }
}
