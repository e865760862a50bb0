/** Private details of Node and V8. The library mostly falls back silently without them, so only these tests notice a change. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import http from 'node:http'
import net from 'node:net'
import { text } from 'node:stream/consumers'
import tls from 'node:tls'
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { readInto, readSecuredInto } from '../../lib/base/runtime/node-stream.js'
import { nodeResponseOf } from '../../lib/http/requests/carriers/node-hooks.js'
import { replaceResponse } from '../../lib/http/requests/respond/held-response.js'
import { libraryCopy } from '../helpers/library-copy.js'

const host = '127.0.0.1'

async function listen(t: ExecutionContext, server: net.Server): Promise<number> {
  await once(server.listen(0, host), 'listening')
  t.teardown(() => void server.close())
  return (server.address() as net.AddressInfo).port
}

/** Resolves with what a socket has read into our buffer when it closes. */
async function readBy(adopt: typeof readInto, accepted: net.Socket): Promise<string> {
  const buffer = Buffer.alloc(64)
  let read = ''
  const callback = (length: number): boolean => {
    read += buffer.toString('latin1', 0, length)
    return true
  }
  await once(adopt({ buffer, callback }, accepted).resume(), 'close')
  return read
}

/** The raw response of a server with this handler. */
async function responseOf(t: ExecutionContext, handler: http.RequestListener): Promise<string> {
  const client = net.connect(await listen(t, http.createServer(handler)), host)
  return text(client.end('GET / HTTP/1.0\r\n\r\n'))
}

test('net.Socket: an accepted socket reads into our buffer through _handle', async t => {
  const server = net.createServer({ pauseOnConnect: true })
  net.connect(await listen(t, server), host).end('hello')
  const [accepted] = await once(server, 'connection')
  t.is(await readBy(readInto, accepted), 'hello')
})

test('TLSSocket: an accepted socket reads into our buffer through useUserBuffer and the kBuffer symbols', async t => {
  const psk = randomBytes(32)
  const ciphers = 'TLS_AES_128_GCM_SHA256'
  const server = tls.createServer({ ciphers, pskCallback: () => psk })
  const port = await listen(t, server)
  const client = tls.connect({
    host,
    port,
    ciphers,
    pskCallback: () => ({ psk, identity: 'test' }),
    checkServerIdentity: () => undefined,
  })
  const [accepted] = await once(server, 'secureConnection')
  const read = readBy(readSecuredInto, accepted)
  client.end('hello').resume()
  t.is(await read, 'hello')
})

test('ServerResponse: _hasBody drops the body', async t => {
  const response = await responseOf(t, (_req, res) => {
    replaceResponse(res, { status: 503, headers: {} })
    res.end('saved')
  })
  t.regex(response, /^HTTP\/1.1 503 .*\r\n\r\n$/s)
})

test('IncomingMessage: socket._httpMessage is its response', async t => {
  t.regex(await responseOf(t, (req, res) => res.end(String(nodeResponseOf(req) === res))), /\r\ntrue$/)
})

test('Buffer: latin1Write, utf8Write and utf8Slice work on a plain Uint8Array', t => {
  const { latin1Write, utf8Write, utf8Slice } = Buffer.prototype
  const bytes = new Uint8Array(16).subarray(4)
  t.is(latin1Write.call(bytes, 'tea', 1, 3), 3)
  t.is(utf8Write.call(bytes, '€', 4, 3), 3)
  t.is(utf8Slice.call(bytes, 1, 7), 'tea€')
})

async function printedBy(code: string, flag: string): Promise<unknown> {
  const { stdout } = await promisify(execFile)(process.execPath, [flag, '--input-type=module', '-e', code])
  return JSON.parse(stdout)
}

test('process.nextTick: the async resource is the entry of the queue, and createNodeRuntime keeps exactly one alive', async t => {
  const code = `
    import { createHook } from 'node:async_hooks'
    import { setImmediate } from 'node:timers/promises'
    import { createNodeRuntime } from '${new URL('../../lib/base/runtime/node-runtime.js', import.meta.url)}'
    const entries = []
    const init = (id, type, trigger, entry) => type === 'TickObject' && entries.push(new WeakRef(entry))
    const hook = createHook({ init }).enable()
    createNodeRuntime()
    createNodeRuntime()
    hook.disable()
    await setImmediate()
    gc()
    console.log(JSON.stringify(entries.filter(entry => typeof entry.deref()?.callback === 'function').length))`
  t.is(await printedBy(code, '--expose-gc'), 1)
})

test('withoutContext leaves every AsyncLocalStorage, even one in which it was loaded', async t => {
  const tenant = new AsyncLocalStorage<string>()
  const { withoutContext } = tenant.run('loader', () =>
    libraryCopy<typeof import('../../lib/base/runtime/no-context.js')>('base/runtime/no-context.js'),
  )
  const later = (): Promise<unknown> => new Promise(resolve => setImmediate(() => resolve(tenant.getStore())))
  t.is(await tenant.run('caller', () => withoutContext(later)), undefined)
})
