import { execFile } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import test from 'ava'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { type Cluster, createCluster } from '../../lib/index.js'

/** The cookie jars of Java and Python. These tests need no Tomcat, but this is the suite that has Java. */

const PYTHON = `
import sys, urllib.request as request
client = request.build_opener(request.ProxyHandler({}), request.HTTPCookieProcessor())
for url in sys.argv[1:]: print(client.open(url).read().decode())`

const CLIENTS = {
  HttpClient: ['java', 'test/tomcat/CookieClient.java', 'HttpClient'],
  HttpURLConnection: ['java', 'test/tomcat/CookieClient.java', 'HttpURLConnection'],
  urllib: ['python3', '-c', PYTHON],
} as const

const secret = 'thirty-two characters at the very least'
const USUAL = { secret, resave: false, saveUninitialized: false }

const MOUNTS: Record<string, (cluster: Cluster, cookie: { path: string; maxAge?: number }) => unknown> = {
  control: (_, cookie) => expressSession({ ...USUAL, cookie }),
  middleware: (cluster, cookie) => clusterSession({ cluster, secret, cookie, signOn: true }),
  'drop-in': (cluster, cookie) => dropIn({ ...USUAL, cluster, cookie }),
  store: (cluster, cookie) => [
    routeCookie({ cluster, secret, cookie }),
    expressSession({ ...USUAL, cookie, store: new TribelineStore({ cluster }) }),
  ],
}

/** Shows the user. Shows the `Cookie` header instead if that is not what the earlier responses have set. */
function site(): RequestHandler {
  const jar = new Map<string, string>()
  return async (req, res) => {
    const { cookie } = req.headers
    const isSame = String(cookie?.split('; ').sort() ?? []) === String([...jar.values()].sort())
    res.on('finish', () => {
      for (const line of [res.getHeader('set-cookie') ?? []].flat()) {
        const [pair = '', name = '', value] = /^([^=]+)=([^;]*)/.exec(String(line)) ?? []
        if (value === '') jar.delete(name)
        else jar.set(name, pair)
      }
    })
    const session = req.session as unknown as { user?: string; login?(user: string): Promise<unknown> }
    const [, action, user = ''] = req.path.split('/')
    const before = session.user ?? 'nobody'
    if (action === 'login') await session.login?.(user)
    if (user !== '') session.user = user
    if (action === 'logout') await new Promise(done => req.session.destroy(done))
    res.send(isSame ? before : `Cookie: ${cookie}`)
  }
}

for (const [client, [program, ...args]] of Object.entries(CLIENTS)) {
  test.serial(`${client} returns each cookie as it was set, and deletes it when told`, async t => {
    await using cluster = await createCluster({ mode: 'standalone' })
    const app = express()
    const paths = Object.entries(MOUNTS).flatMap(([name, mount]) =>
      [{ path: `/${name}/plain` }, { path: `/${name}/maxAge`, maxAge: 600_000 }].map(cookie => {
        app.use(cookie.path, mount(cluster, cookie) as RequestHandler, site())
        return cookie.path
      }),
    )
    const server = app.listen(0, '127.0.0.1')
    t.teardown(() => void server.close())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    const steps = ['login/ann', 'set/bob', 'read', 'logout', 'read']
    const urls = paths.flatMap(path => steps.map(step => `http://127.0.0.1:${port}${path}/${step}`))
    const lines = (await promisify(execFile)(program, [...args, ...urls])).stdout.split(/\r?\n/)
    t.deepEqual(
      paths.map(path => `${path}: ${lines.splice(0, steps.length).join(' ')}`),
      paths.map(path => `${path}: nobody ann bob bob nobody`),
    )
  })
}
