import { readFileSync } from 'node:fs'
import { createServer, type RequestListener, request } from 'node:http'
import { Validator } from '@seriousme/openapi-schema-validator'
import { Ajv2020 } from 'ajv/dist/2020.js'
import test, { type ExecutionContext } from 'ava'
import express, { type Request } from 'express'
import { fastify } from 'fastify'
import {
  type AdminHandlerOptions,
  type AdminPermission,
  AdminService,
  adminFetch,
  adminHandler,
  type ClusterEvent,
  type ClusterReport,
} from '../../lib/admin/index.js'
import { ROUTES } from '../../lib/admin/routes.js'
import type { Cluster } from '../../lib/index.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'

interface Operation {
  readonly responses: Readonly<
    Record<string, { readonly content: Readonly<Record<string, { readonly schema: object }>> }>
  >
}

const openapi = JSON.parse(readFileSync('lib/admin/openapi.json', 'utf8')) as {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
}
const ajv = new Ajv2020({ strict: false }).addSchema(openapi, 'openapi')

const ALL: readonly AdminPermission[] = ['read', 'attributes', 'keys', 'act']

async function serve(t: ExecutionContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await new Promise(resolve => server.once('listening', resolve))
  t.teardown(() => server.close())
  return `http://127.0.0.1:${portWithoutTimeouts(server)}`
}

function serveAdmin(t: ExecutionContext, cluster: Cluster, more: Partial<AdminHandlerOptions> = {}): Promise<string> {
  return serve(t, adminHandler(cluster, { authorize: () => ALL, ...more }))
}

function post(url: string, body: unknown, headers: Record<string, string> = {}): Promise<Response> {
  return fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
}

/** Asks, and checks the answer against the schema for its path and status. */
async function ask(t: ExecutionContext, url: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const response = await (body === undefined ? fetch(url + path) : post(url + path, body))
  const route = path.replace(/\?.*/, '')
  const method = body === undefined ? 'get' : 'post'
  const pointer = `openapi#/paths/${route.replaceAll('/', '~1')}/${method}/responses/${response.status}`
  const validate = ajv.compile({ $ref: `${pointer}/content/application~1json/schema` })
  const answer = (await response.json()) as Record<string, unknown>
  t.true(validate(answer), `${path}: ${ajv.errorsText(validate.errors)}`)
  return answer
}

test('the OpenAPI file is valid, and has all routes but those of the page', async t => {
  const { valid, errors } = await new Validator().validate(structuredClone(openapi))
  t.true(valid, JSON.stringify(errors))
  const described = Object.entries(openapi.paths).flatMap(([path, methods]) =>
    Object.keys(methods).map(method => `${method.toUpperCase()} ${path}`),
  )
  const files = [
    '/',
    '/page.css',
    '/page.js',
    '/charts.js',
    '/member-table.js',
    '/views.js',
    '/health.js',
    '/overview.js',
    '/sessions.js',
    '/events.js',
    '/keys.js',
    '/actions.js',
    '/text.js',
    '/uplot.js',
    '/uplot.css',
    '/openapi.json',
  ]
  t.deepEqual([...described, ...files.map(path => `GET ${path}`)].sort(), Object.keys(ROUTES).sort())
})

test('every route answers as the OpenAPI file says', async t => {
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b')])
  AdminService.of(b)
  let drained = 0
  const url = await serveAdmin(t, a, { drain: async () => drained++ })
  const sessions = ['ada', 'ada', 'grace'].map(principal => {
    const session = a.sessions.create({ attributes: [['cart', ['tea']]] })
    void a.users.login(session, principal)
    return session
  })
  await until(() => b.users.count('ada') === 2)
  const report = await ask(t, url, '/api/report')
  t.deepEqual([report['sessions'], report['permissions'], report['askedBy']], [3, ALL, 'a'])
  await ask(t, url, '/api/history')
  await ask(t, url, '/api/events?limit=5')
  const found = await ask(t, url, '/api/sessions?principal=grace&attributes=true')
  const [grace] = found['sessions'] as { ref: string; members: string[] }[]
  t.deepEqual(grace?.members.sort(), ['a', 'b'])
  t.false(JSON.stringify(found).includes(sessions[2]!.id))
  t.deepEqual(await ask(t, url, '/api/end-session', { ref: grace?.ref }), { ended: true })
  await ask(t, url, '/api/end-session', { ref: grace?.ref })
  t.deepEqual(await ask(t, url, '/api/end-user', { principal: 'ada' }), { sessions: 2, confirmed: true })
  await until(() => b.sessions.size === 0)
  t.deepEqual(await ask(t, url, '/api/drain', { member: 'a' }), { draining: true })
  t.is(drained, 1)
  t.regex(String((await ask(t, url, '/api/drain', { member: 'c' }))['error']), /name or id of a member/)
  t.regex(String((await ask(t, url, '/api/weight', { member: 'b', weight: 2 }))['error']), /weight/)
  t.regex(String((await ask(t, url, '/api/rebalancing', { isOn: true }))['error']), /the option 'rebalance'/)
  t.regex(String((await ask(t, url, '/api/sessions?limit=x'))['error']), /limit/)
})

test('the routes for keys respond as the OpenAPI file says, and need their own permission', async t => {
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b')])
  const [codes, hits] = [b.map('codes', { maxSize: 9 }), b.counters('hits')]
  b.presence('online').track('room', 1)
  await Promise.all([codes.ready, hits.ready, b.presence('online').ready])
  const key = 'k'.repeat(10_000)
  codes.set(key, { user: 'ann' }, { ttlMs: 600_000 })
  hits.add('ann', 3, { windowMs: 600_000, window: 'first-hit' })
  const url = await serveAdmin(t, a)
  const status = async (permissions: AdminPermission[], path: string, headers = {}): Promise<number> =>
    (await post(`${await serveAdmin(t, a, { authorize: () => permissions })}/api/${path}`, {}, headers)).status
  for (const path of ['find-keys', 'read-key', 'delete-keys']) {
    t.is(await status(['read', 'attributes', 'act'], path), 403)
    t.is(await status([...ALL], path, { 'sec-fetch-site': 'cross-site' }), 403)
    t.is(await status(['read', 'keys'], path), path === 'delete-keys' ? 403 : 400)
  }
  await ask(t, url, '/api/report')
  await ask(t, url, '/api/sessions?largest=true')
  t.like(await ask(t, url, '/api/find-keys', { name: 'hits', largest: true }), { keys: [{ key: 'ann', count: 3 }] })
  t.like(await ask(t, url, '/api/find-keys', { name: 'codes', match: 'k*' }), { keys: [{ key }], more: false })
  t.like(await ask(t, url, '/api/read-key', { name: 'online', key: 'room' }), { items: [{ member: 'b', value: 1 }] })
  t.like(await ask(t, url, '/api/read-key', { name: 'codes', key }), { items: [{ value: { user: 'ann' } }] })
  t.like(await ask(t, url, '/api/delete-keys', { name: 'codes', keys: [key] }), { deleted: 1, confirmed: true })
  for (const [path, body, error] of [
    ['read-key', { name: 'codes', key }, /no such key/],
    ['delete-keys', { name: 'codes', keys: [key] }, /no such key/],
    ['delete-keys', { name: 'codes', keys: 'k' }, /keys must be a list/],
    ['delete-keys', { name: 'codes', keys: [] }, /keys must be a list/],
    ['delete-keys', { name: 'codes', keys: Array(1_001).fill('k') }, /keys must be a list/],
    ['find-keys', { name: 'typo' }, /No member has opened/],
    ['find-keys', { name: 'codes', limit: 501 }, /limit/],
    ['find-keys', { name: 'codes', kind: 'leader' }, /kind/],
  ] as const)
    t.regex(String((await ask(t, url, `/api/${path}`, body))['error']), error)
})

test('one request switches rebalancing off on all members', async t => {
  const join = loopbackGroup(t)
  const [a, b, c] = await Promise.all([join('a'), join('b', { rebalance: {} }), join('c', { rebalance: {} })])
  const url = await serveAdmin(t, a)
  t.deepEqual(await ask(t, url, '/api/rebalancing', { isOn: false }), { isOn: false })
  await until(() => b.rebalancer?.isOn === false && c.rebalancer?.isOn === false)
  const { members } = (await ask(t, url, '/api/report')) as unknown as ClusterReport
  t.deepEqual(
    members.map(({ status }) => status?.rebalancing?.isOn),
    [undefined, false, false],
  )
  const { events } = (await ask(t, url, '/api/events')) as { events: readonly ClusterEvent[] }
  t.deepEqual(events.find(({ text }) => text === 'Rebalancing was switched off')?.members.toSorted(), ['b', 'c'])
})

test('a request may do only what authorize says', async t => {
  const a = await loopbackGroup(t)('a')
  a.sessions.create({ attributes: [['secret', 'xyzzy']] })
  const may = (header: unknown): AdminPermission[] => String(header ?? '').split(',') as AdminPermission[]
  const url = await serveAdmin(t, a, { authorize: async req => may(req.headers['x-may']) })
  const status = async (may: string, path: string, body?: object): Promise<number> => {
    const headers = { 'x-may': may }
    const response = await (body === undefined ? fetch(url + path, { headers }) : post(url + path, body, headers))
    return response.status
  }
  for (const route of Object.keys(ROUTES)) {
    const [method, path = ''] = route.split(' ')
    t.is(await status('', path, method === 'POST' ? {} : undefined), 403, route)
    if (method === 'POST') t.is(await status('read,attributes', path, {}), 403, route)
  }
  t.is(await status('', '/nothing'), 403)
  t.is(await status('read', '/nothing'), 404)
  t.is(await status('read', '/api/sessions'), 200)
  t.is(await status('read', '/api/sessions?attributes=true'), 403)
  t.is(await status('read,attributes', '/api/sessions?attributes=true'), 200)
  t.is(await status('act', '/api/end-user', { principal: 'ada' }), 200)
})

test('another web site cannot have a browser act', async t => {
  const a = await loopbackGroup(t)('a')
  const url = await serveAdmin(t, a)
  const act = async (headers: Record<string, string>): Promise<number> =>
    await new Promise((resolve, reject) => {
      // `fetch` does not let a program set these headers.
      const all = { 'content-type': 'application/json', ...headers }
      const asked = request(`${url}/api/end-user`, { method: 'POST', headers: all }, response => {
        response.resume()
        resolve(response.statusCode ?? 0)
      })
      asked.on('error', reject).end('{"principal":"ada"}')
    })
  t.is(await act({}), 200)
  t.is(await act({ 'sec-fetch-site': 'same-origin' }), 200)
  t.is(await act({ origin: url }), 200)
  t.is(await act({ 'sec-fetch-site': 'cross-site' }), 403)
  t.is(await act({ 'sec-fetch-site': 'same-site' }), 403)
  t.is(await act({ origin: 'http://elsewhere.example' }), 403)
  t.is(await act({ origin: 'null' }), 403)
  t.is(await act({ origin: 'http://shop.example', 'x-forwarded-host': 'shop.example' }), 200)
  t.is(await act({ 'content-type': 'text/plain' }), 415)
  t.is((await fetch(`${url}/api/end-user`)).status, 405)
})

test('bad bodies get a sentence', async t => {
  const a = await loopbackGroup(t)('a')
  const url = await serveAdmin(t, a)
  const headers = { 'content-type': 'application/json' }
  const bodies: [string, number][] = [
    ['{', 400],
    ['[]', 400],
    ['{}', 400],
    ['{"principal":7}', 400],
    [JSON.stringify({ principal: 'x'.repeat(5_000) }), 413],
  ]
  for (const [body, status] of bodies) {
    const response = await fetch(`${url}/api/end-user`, { method: 'POST', headers, body })
    t.is(response.status, status, body.slice(0, 40))
    t.is(typeof ((await response.json()) as { error: unknown }).error, 'string')
  }
})

test('it works below a path, in Express and in plain node:http', async t => {
  const a = await loopbackGroup(t)('a')
  const app = express()
  app.use(express.json())
  app.use('/ops/admin', adminHandler(a, { authorize: (req: Request) => (req.get('host') === undefined ? [] : ALL) }))
  const plain = adminHandler(a, { authorize: () => ALL, path: '/ops/admin' })
  for (const url of [await serve(t, app), await serve(t, plain)]) {
    const page = await fetch(`${url}/ops/admin`)
    t.is(page.url, `${url}/ops/admin/`)
    t.regex(await page.text(), /<title>/)
    t.is((await fetch(`${url}/ops/admin/api/events`)).status, 200)
    t.is((await post(`${url}/ops/admin/api/end-user`, { principal: 'ada' })).status, 200)
    t.is((await fetch(`${url}/api/events`)).status, 404)
  }
})

test('it works in Fastify, as the manual says', async t => {
  const a = await loopbackGroup(t)('a')
  const admin = adminHandler(a, { authorize: () => ALL, path: '/admin' })
  const app = fastify()
  t.teardown(() => app.close())
  app.all('/admin*', (request, reply) => {
    reply.hijack()
    admin(Object.assign(request.raw, { body: request.body }), reply.raw)
  })
  const url = await app.listen({ host: '127.0.0.1', port: 0 })
  t.regex(await (await fetch(`${url}/admin`)).text(), /<title>/)
  t.is((await post(`${url}/admin/api/end-user`, { principal: 'ada' })).status, 200)
})

test('metrics are those of the manual, of one member or of all', async t => {
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b')])
  AdminService.of(b)
  a.sessions.create()
  await until(() => b.sessions.size === 1)
  const url = await serveAdmin(t, a)
  const own = await (await fetch(`${url}/metrics`)).text()
  t.regex(own, /^tribeline_writes_total\{member="a"\} 1$/m)
  t.notRegex(own, /member="b"/)
  const response = await fetch(`${url}/metrics?scope=cluster`)
  t.regex(response.headers.get('content-type') ?? '', /^text\/plain; version=/)
  const all = await response.text()
  t.regex(all, /^tribeline_sessions\{member="b"\} 1$/m)
  t.regex(all, /^tribeline_writes_behind\{member="b"\} 0$/m)
  t.regex(all, /^tribeline_cluster_members_answering 2$/m)
  const manual =
    readFileSync('lib/docs/operations/monitoring.md', 'utf8')
      .split(/^##+ /m)
      .find(part => part.startsWith('Metrics')) ?? ''
  t.deepEqual(
    [...all.matchAll(/^# TYPE tribeline_(\w+)/gm)].map(([, name]) => name),
    [...manual.matchAll(/^\| `(\w+)` \|/gm)].map(([, name]) => name),
  )
  t.is((await fetch(`${url}/metrics?scope=world`)).status, 400)
})

test('errors of authorize are not shown to the client', async t => {
  const a = await loopbackGroup(t)('a')
  const failing = await serveAdmin(t, a, { authorize: () => Promise.reject(new Error('password: xyzzy')) })
  const response = await fetch(`${failing}/api/report`)
  t.is(response.status, 500)
  t.notRegex(await response.text(), /xyzzy/)
  const sloppy = await serveAdmin(t, a, { authorize: (() => true) as unknown as AdminHandlerOptions['authorize'] })
  t.is((await fetch(`${sloppy}/api/report`)).status, 500)
  t.throws(() => adminHandler(a, {} as AdminHandlerOptions), { message: /authorize/ })
})

test('the drain of the last server is refused, unless the caller insists', async t => {
  const a = await loopbackGroup(t)('a')
  a.sessions.create()
  let drained = 0
  const url = await serveAdmin(t, a, { drain: async () => drained++ })
  t.regex(String((await ask(t, url, '/api/drain', { member: 'a' }))['error']), /^a would lose one session/)
  t.is((await post(`${url}/api/drain`, { member: 'a', ifSafe: true })).status, 409)
  await t.throwsAsync(AdminService.of(a).drain('a'), { code: 'DRAIN_REFUSED' })
  t.is((await post(`${url}/api/drain`, { member: 'a', ifSafe: 'yes' })).status, 400)
  t.is(drained, 0)
  await ask(t, url, '/api/drain', { member: 'a', ifSafe: false })
  t.is(drained, 1)
})

test('a member that has left says so, and confirms no logout', async t => {
  const a = await loopbackGroup(t)('a')
  const url = await serveAdmin(t, a)
  await a.drain({ graceMs: 0 })
  for (const response of [await fetch(`${url}/api/report`), await post(`${url}/api/end-user`, { principal: 'ann' })]) {
    t.is(response.status, 503)
    t.regex(await response.text(), /a has left the cluster/)
  }
  t.regex(await (await fetch(`${url}/metrics`)).text(), /^tribeline_ready\{member="a"\} 0/m)
})

test('it works with Request and Response, where a path cannot end with a slash', async t => {
  const join = loopbackGroup(t)
  const admin = adminFetch(() => join('a'), {
    path: '/admin',
    authorize: ({ headers }) => (headers.has('guest') ? [] : ALL),
  })
  const send = (path: string, init?: RequestInit): Promise<Response> =>
    admin(new globalThis.Request(`http://shop.test/admin${path}`, init))
  const logOut = (principal: string, more = {}): Promise<Response> =>
    send('/api/end-user', {
      method: 'POST',
      headers: { 'content-type': 'application/json', origin: 'http://shop.test', ...more },
      body: JSON.stringify({ principal }),
    })
  t.is((await send('')).headers.get('location'), './admin/index.html')
  t.regex(await (await send('/index.html')).text(), /<title>/)
  t.regex(await (await send('/uplot.js')).text(), /MIT License/)
  t.is((await logOut('ann')).status, 200)
  t.is((await logOut('ann', { guest: '1' })).status, 403)
  t.is((await logOut('ann', { origin: 'http://other.test' })).status, 403)
  t.is((await logOut('a'.repeat(5_000))).status, 413)
})
