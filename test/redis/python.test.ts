import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { freePort } from '../../examples/demo/free-port.js'
import { Browser, secret, type VisitHandler } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { redisGroup } from './redis-group.js'

const SERVER = fileURLToPath(new URL('../../../examples/redis/server.py', import.meta.url))

test.serial('a Python server and a Node server share the sessions', async t => {
  const { redis, member } = await redisGroup(t)
  const port = await freePort()
  // Debian's Python has Debian's package for Redis.
  const python = spawn('/usr/bin/python3', [SERVER, String(port), String(redis.port), secret], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => python.kill('SIGKILL'))
  const cluster = await member('node', { codec: 'json', home: { tracking: false } })
  const shop: VisitHandler = ({ url, session }) => {
    if (url === '/add') session['cart'] = [...((session['cart'] as unknown[]) ?? []), { pears: 2 }]
    if (url === '/logout') session.invalidate()
    return url === '/logout' ? 'bye' : JSON.stringify(session['cart'] ?? null)
  }
  const [adapter] = adapters
  const node = (await adapter?.serve(t, { cluster, secret }, shop)) as number
  await once(python.stdout, 'data')
  const browser = new Browser(node)
  const look = async (where: number, path: string): Promise<string> => (await browser.at(where, path)).text
  t.is(await look(port, '/'), 'no session')
  t.is(await look(node, '/add'), '[{"pears":2}]')
  t.is(await look(port, '/'), '{"cart": [{"pears": 2}]}')
  t.is(await look(port, '/set/cart/[1]'), 'ok')
  t.is(await look(node, '/'), '[1]')
  t.is(await look(node, '/add'), '[1,{"pears":2}]')
  t.is(await look(port, '/'), '{"cart": [1, {"pears": 2}]}')
  const stolen = new Browser(
    port,
    [...browser.cookies].map(([name, value]) => [name, value.replace(/.$/, 'x')] as const),
  )
  t.is((await stolen.get('/')).text, 'no session', 'a wrong signature')
  t.is(await look(port, '/logout'), 'bye')
  t.is(await look(node, '/'), 'null')
  t.is(await look(port, '/'), 'no session')
  t.is(await look(node, '/add'), '[{"pears":2}]')
  t.is(await look(node, '/logout'), 'bye')
  t.is(await look(port, '/'), 'no session')
})
